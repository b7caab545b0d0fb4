package simulation

import (
	"slices"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// A panel judges one address. Its first judge accepts every excuse, and decides. For each excuse that was offered, another
// judge accepts all but that one. If that judge objects, the excuse was needed.
type panel struct {
	availability.Judge
	doubters []*doubter
}

type doubter struct {
	availability.Judge
	rejects *excuse
}

// offer appoints a doubter for each excuse that has none.
func (p *panel) offer(offered ...*excuse) {
	for _, e := range offered {
		if !slices.ContainsFunc(p.doubters, func(d *doubter) bool { return d.rejects == e }) {
			p.doubters = append(p.doubters, &doubter{p.Judge, e})
		}
	}
}

// tell calls note for each judge that accepts an excuse, or with nil for all.
func (p *panel) tell(e *excuse, note func(j *availability.Judge, rejects *excuse)) {
	if e != nil {
		p.offer(e)
	}
	note(&p.Judge, nil)
	for _, d := range p.doubters {
		if d.rejects != e {
			note(&d.Judge, d.rejects)
		}
	}
}

// ask returns the first judge's verdict, and the excuses that it has needed.
func (p *panel) ask(verdict func(j *availability.Judge, rejects *excuse) error) (needed []*excuse, err error) {
	if err := verdict(&p.Judge, nil); err != nil {
		return nil, err
	}
	p.doubters = slices.DeleteFunc(p.doubters, func(d *doubter) bool {
		objects := verdict(&d.Judge, d.rejects) != nil
		if objects {
			needed = append(needed, d.rejects)
		}
		return objects
	})
	return needed, nil
}
