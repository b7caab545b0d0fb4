package keepalived

import (
	"slices"
	"strings"
)

// topLevel stands for the block around the lines outside all blocks.
const topLevel = "the top level"

// Keywords that both an instance and a sync group have.
const sharedKeywords = "notify notify_master notify_backup notify_fault notify_stop notify_priority_changes smtp_alert " +
	"track_script track_process track_interface track_file track_bfd "

// homes maps a keyword to the blocks in which keepalived knows it. It ignores the keyword in all others.
var homes = newHomes([]struct{ block, keywords string }{
	{topLevel, "global_defs vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process vrrp_track_file track_file track_group " +
		"bfd_instance garp_group instance interface_up_down_delays linkbeat_interfaces linkbeat_use_polling net_namespace " +
		"static_ipaddress static_routes static_rules use_pid_dir virtual_server virtual_server_group"},
	{"global_defs", "vrrp_* lvs_* bfd_* checker_* enable_* nftables* reload_* process_name* notify_fifo* notification_* " +
		"startup_script* shutdown_script* smtp_* smtp_alert default_interface dynamic_interfaces include_check log_unknown_vrids " +
		"max_auto_priority min_auto_priority_delay no_email_faults router_id script_user umask v3_checksum_as_v2"},
	{"vrrp_instance", sharedKeywords + "garp_* mcast_* unicast_* accept advert_int authentication auth_hmac check_unicast_src debug " +
		"dont_track_primary down_timer_adverts higher_prio_send_advert interface kernel_rx_buf_size linkbeat_use_polling " +
		"lower_prio_no_advert lvs_sync_daemon_interface native_ipv6 no_accept no_virtual_ipaddress nopreempt notify_deleted " +
		"notify_master_rx_lower_pri old_unicast_checksum owner_ignore_adverts preempt preempt_delay priority promote_secondaries " +
		"skip_check_adv_addr state strict_mode timer_expired_backup track_src_ip use_ipvlan use_vmac use_vmac_addr v3_checksum_as_v2 " +
		"version virtual_ipaddress virtual_ipaddress_excluded virtual_router_id virtual_routes virtual_rules vmac_xmit_base vrf"},
	{"authentication", "auth_type auth_pass"},
	{"vrrp_sync_group", sharedKeywords + "group global_tracking sync_group_tracking_weight"},
	{kindScript, "script interval timeout weight rise fall user init_fail"},
	{kindProcess, "process weight quorum quorum_max delay fork_delay terminate_delay full_command param_match"},
})

func newHomes(blocks []struct{ block, keywords string }) byKeyword[[]string] {
	homes := byKeyword[[]string]{}
	for _, b := range blocks {
		for keyword := range strings.FieldsSeq(b.keywords) {
			homes[keyword] = append(homes[keyword], b.block)
		}
	}
	return homes
}

// misplaced reports whether a directive belongs in another block.
func misplaced(block string, d *directive) bool {
	blocks := homes.of(d.keyword())
	return blocks != nil && !slices.Contains(blocks, block)
}

// numeric lists the keywords whose numbers an import reads.
var numeric = strings.Fields("priority preempt_delay advert_int down_timer_adverts vrrp_down_timer_adverts " +
	"garp_master_refresh vrrp_garp_master_refresh interval timeout rise fall")

// lacksValue reports whether a directive lacks its number or its script. keepalived does not start then.
func lacksValue(block, d *directive) bool {
	return len(d.words) == 1 && (slices.Contains(numeric, d.keyword()) || isNotify(d.keyword())) && !misplaced(block.keyword(), d)
}

// inPlace returns the directives of a block without those that belong in another block, and warns of these.
func (c *comment) inPlace(block string, directives []*directive) (kept []*directive) {
	for _, d := range directives {
		if misplaced(block, d) {
			c.warn(d, "keepalived ignores it here, so it is left out. It belongs in %s", strings.Join(homes.of(d.keyword()), " or "))
			continue
		}
		kept = append(kept, d)
	}
	return kept
}

// byKeyword maps a keyword, or a prefix with * at its end, to a value.
type byKeyword[V any] map[string]V

// longestPrefix is at least the length of each prefix in the tables.
const longestPrefix = 16

// of returns the value for a keyword or for its longest prefix, or the zero value.
func (b byKeyword[V]) of(keyword string) V {
	value, found := b[keyword]
	for n := min(len(keyword), longestPrefix); n > 0 && !found; n-- {
		value, found = b[keyword[:n]+"*"]
	}
	return value
}
