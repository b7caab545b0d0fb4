# Converted from keepalived.conf by consul-vip import.
# - keepalived prefers the highest priority and consul-vip the lowest, so each is subtracted
#   from 255.
# - If all hosts have the same priority, remove preempt and preempt_delay. keepalived then
#   never moves an address back, but preempt does, which breaks its connections again.
# - Under systemd, scripts run in a sandbox, unless you install the drop-in
#   without-sandbox.conf. A script needs a #! line.
# - A check fails if its program cannot be run, whereas keepalived ignores such a script.
# - Only a check's exit code counts. Stopping keepalived moves no address.
# - Hooks run one after the other, and their background processes end with them.

# vrrp_script own, line 1
# - Warning: line 2, script: runuser keeps the script's user, and fails unless the agent is
#   root. Under systemd, install the drop-in without-sandbox.conf, or remove runuser to run the
#   script in the sandbox.
check "own" {
  command = ["runuser", "-u", "daemon", "-g", "adm", "--", "/usr/bin/pgrep", "-f", "shop"]
  timeout = "990ms"
  rise    = 1
  fall    = 1
}

# notify_master of WEB, line 13
# - line 13, notify_master: a word outside the script's quotes names its user, as in
#   keepalived, and is no argument.
# - Warning: line 13, notify_master: runuser keeps the script's user, and fails unless the
#   agent is root. Under systemd, install the drop-in without-sandbox.conf, or remove runuser
#   to run the script in the sandbox.
hook "WEB-master" {
  on      = ["acquired"]
  command = ["runuser", "-u", "bin", "--", "/usr/local/bin/note", "master"]
  timeout = "5m"
}

# vrrp_instance WEB, line 5
vip "10.77.0.100" {
  interface     = "eth0"
  priority      = 155 # 255 - 100
  preempt       = true
  preempt_delay = "1s"
  require       = ["own"]
  when_none_fit = "release"
  on_outage     = "failover"
}
