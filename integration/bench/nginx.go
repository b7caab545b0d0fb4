package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// checkURL is what all checks ask for.
const checkURL = "http://127.0.0.1/health"

// nginxConfig has one process, so that one signal hits the whole server. It logs the time of each check.
const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  log_format checks "checked at $msec";
  access_log off;
  server {
    listen 80;
    location / { return 200 "a page"; }
    location /health { access_log /dev/stdout checks; return 200; }
  }
}
`

// checkedLine matches that log's seconds and milliseconds.
var checkedLine = regexp.MustCompile(`checked at (\d+)\.(\d{3})\n`)

// webServer is the nginx of a host.
type webServer struct{ *lab.Process }

// startWebServer returns when nginx listens. The caller must kill it.
func (p programs) startWebServer(ctx context.Context, h *lab.Host) (webServer, error) {
	file, err := h.WriteFile(filepath.Join("nginx", "nginx.conf"), []byte(nginxConfig))
	if err != nil {
		return webServer{}, err
	}
	nginx, err := h.Start(lab.Command{Args: []string{p.nginx, "-e", "stderr", "-p", filepath.Dir(file), "-c", file}})
	if err != nil {
		return webServer{}, err
	}
	if err := lab.Await(ctx, func() error { return fetchPage(ctx, h, h.Addr) }); err != nil {
		return webServer{}, errors.Join(fmt.Errorf("nginx on %s: %w: %s", h.Name, err, nginx), nginx.Kill())
	}
	return webServer{nginx}, nil
}

// checkScript is the command of a check that runs a program.
func (p programs) checkScript() []string {
	return []string{p.curl, "-fs", "--noproxy", "127.0.0.1", checkURL}
}

// lastChecked returns when the server last answered a check.
func (s webServer) lastChecked() (time.Time, error) {
	lines := checkedLine.FindAllStringSubmatch(s.String(), -1)
	if len(lines) == 0 {
		return time.Time{}, fmt.Errorf("nothing has checked nginx on %s", s.Host.Name)
	}
	last := lines[len(lines)-1]
	millis, err := strconv.ParseInt(last[1]+last[2], 10, 64)
	return time.UnixMilli(millis), err
}
