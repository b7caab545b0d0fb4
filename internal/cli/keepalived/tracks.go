package keepalived

import (
	"slices"
	"strconv"

	"github.com/consul-vip/consul-vip/config"
)

// The kinds of tracks.
const (
	kindScript    = "vrrp_script"
	kindProcess   = "vrrp_track_process"
	kindInterface = "interface"
)

// tracked maps the keyword of a list to the kind of its entries.
var tracked = map[string]string{"track_script": kindScript, "track_process": kindProcess, "track_interface": kindInterface}

// track is a dependency of an instance. In keepalived, a failing track without a weight takes the
// addresses down, even on the last host. A failing track with a weight only changes the priority.
type track struct {
	blockID
	entry *directive
	notes *comment // of the block that has the entry
	weighting
}

// weighting is the effect of a track.
type weighting struct{ weighted, reversed bool }

// maxWeight is the limit beyond which keepalived ignores a weight, except in a vrrp_script.
const maxWeight = 254

// with returns the weighting after the words "weight N [reverse|noreverse]", if they are present.
func (w weighting) with(words []string, limited bool) weighting {
	if len(words) > 1 && words[0] == "weight" {
		if n := leadingInteger(words[1]); !limited || -maxWeight <= n && n <= maxWeight {
			w.weighted = n != 0
		}
		w.reversed = slices.Contains(words, "reverse") || w.reversed && !slices.Contains(words, "noreverse")
	}
	return w
}

// reviewWeight warns if the words "weight N" of a directive have no valid number.
func (c *comment) reviewWeight(d *directive, words []string) {
	if len(words) < 2 {
		return
	}
	switch n, err := strconv.Atoi(words[1]); {
	case err != nil:
		c.warn(d, "the weight is not a plain number, and is read as %d, as keepalived does", leadingInteger(words[1]))
	case n < -maxWeight || n > maxWeight:
		c.warn(d, "the weight is out of range. keepalived uses such a weight only in a vrrp_script, and so does the result")
	}
}

// tracks reads a list such as track_script.
func (c *converter) tracks(notes *comment, list *directive) (tracks []track) {
	seen := map[string]bool{}
	for _, d := range notes.entries(list) {
		t := track{blockID: blockID{tracked[list.keyword()], d.keyword()}, entry: d, notes: notes}
		switch {
		case t.kind != kindInterface && c.defined[t.blockID] == nil:
			notes.warn(d, "keepalived ignores it, because no %s of that name comes before this line. It is left out", t.kind)
		case len(d.words) > 1 && (d.argument() != "weight" || len(d.words) == 2):
			notes.warn(d, "keepalived ignores a line with anything but a weight after the name, so it is left out")
		case seen[t.name]:
			notes.remark(d, onlyFirst)
		default:
			seen[t.name] = true
			t.weighting = c.weightings[t.blockID].with(d.words[1:], true)
			notes.reviewWeight(d, d.words[1:])
			tracks = append(tracks, t)
		}
	}
	return tracks
}

// defaultWeighting returns the weighting that a vrrp_script or a vrrp_track_process sets.
func defaultWeighting(block *directive) (w weighting) {
	for _, d := range block.block {
		w = w.with(d.words, block.keyword() != kindScript)
		if block.keyword() == kindProcess && d.keyword() == "quorum_max" && d.argument() == "0" { // the process must not run
			w.reversed = true
		}
	}
	return w
}

// effectiveTracks returns the tracks of a unit that keepalived applies.
func (u *unit) effectiveTracks() (tracks []track) {
	hasOwner := false
	for _, i := range u.members {
		owner := i.priority == ownerPriority
		fixed := u.sync != nil && !u.sync.weights
		hasOwner = hasOwner || owner
		for _, t := range i.tracks {
			switch {
			case t.kind == kindInterface && t.name == i.iface: // links adds it below
			case t.weighted && fixed && t.kind == kindInterface:
				t.weighted = false
				tracks = append(tracks, t)
			case t.weighted && fixed && t.kind == kindScript:
				i.warn(t.entry, "keepalived ignores a script with a weight in a sync group, so it is left out")
			case t.weighted && owner:
				i.warn(t.entry, "keepalived ignores what has a weight at priority %d, so it is left out", ownerPriority)
			default:
				tracks = append(tracks, t)
			}
		}
		tracks = append(tracks, i.links()...)
	}
	if u.sync != nil {
		for _, t := range u.sync.tracks {
			t.weighted = t.weighted && !hasOwner
			tracks = append(tracks, t)
		}
	}
	return tracks
}

// links returns the interfaces that keepalived tracks without a track_interface.
func (i *instance) links() (links []track) {
	seen := map[string]bool{"": true, i.iface: i.iface == "" || i.settings["dont_track_primary"] != nil}
	add := func(name string, d *directive) {
		if !seen[name] {
			seen[name] = true
			links = append(links, track{blockID: blockID{kindInterface, name}, entry: d, notes: &i.comment})
		}
	}
	add(i.iface, i.settings["interface"])
	for _, v := range i.vips {
		if !v.noTrack {
			add(v.iface, v.directive)
		}
	}
	return links
}

// onlyInterface returns the interface of all addresses of a unit, or "" if they have several.
func (u *unit) onlyInterface() string {
	var all []string
	for _, i := range u.members {
		for _, v := range i.vips {
			all = append(all, v.iface)
		}
	}
	all = slices.Compact(all)
	if len(all) > 1 {
		return ""
	}
	return all[0]
}

// requirement holds the keys require and when_none_fit.
type requirement struct {
	require     []string
	whenNoneFit config.WhenNoneFit // "" for the default
}

// require converts the tracks of a unit to checks.
func (c *converter) require(u *unit) (r requirement, err error) {
	watched := blockID{kindInterface, u.onlyInterface()} // the agent watches this link itself
	var tracks []track
	index := map[blockID]int{}
	for _, t := range u.effectiveTracks() {
		at, seen := index[t.blockID]
		switch {
		case t.reversed:
			t.notes.warn(t.entry, "a check cannot be reversed, so it is left out")
		case t.blockID == watched:
		case !seen:
			index[t.blockID], tracks = len(tracks), append(tracks, t)
		case !t.weighted: // it takes the addresses down, whatever its weight elsewhere
			tracks[at] = t
		}
	}
	weighted := slices.ContainsFunc(tracks, func(t track) bool { return t.weighted })
	for _, t := range tracks {
		k, err := c.check(t)
		if err != nil {
			return r, err
		}
		r.require = append(r.require, k.Name)
		switch {
		case t.weighted:
			t.notes.warn(t.entry, "there are no weights. Where this fails, the addresses move to a fit host, whatever the priorities and nopreempt")
		case weighted:
			t.notes.warn(t.entry, `where this fails, keepalived never serves the addresses. Here a host serves them if none is fit, `+
				`because when_none_fit = "release" would also apply to the checks with a weight`)
		default:
			r.whenNoneFit = config.NoneFitRelease
		}
	}
	return r, nil
}
