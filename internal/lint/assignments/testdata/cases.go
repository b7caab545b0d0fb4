package cases

var first, second = 1, 2

func refused(p point) {
	a, b := 1, 2
	a, b = a+1, b+1
	x, y := p.y, p.x
	if c, d := x, y; c < d {
		p.x, p.y = c, d
	}
}

func allowed(p point, byName map[string]int) {
	a, b := p.both()
	c, ok := byName["c"]
	a, b = b, a
	before, p.x = p.x, max(p.x, c)
}
