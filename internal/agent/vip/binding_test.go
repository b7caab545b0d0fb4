package vip

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A verdict implements permit with fixed answers.
func (v verdict) before() (change, time.Duration) { return v.allowed, v.lifetime }
func (v verdict) after(c change) bool             { return c <= v.covered }

func TestCallFor(t *testing.T) {
	for allowed, want := range map[change]struct{ unbound, lifetimeEnded, inKernel kernelCall }{
		noChange:    {callNothing, callNothing, callNothing},
		extension:   {callNothing, callUnbind, callExtend},
		restoration: {callNothing, callUnbind, callRefresh},
		addition:    {callBind, callRefresh, callRefresh},
	} {
		assert.Equal(t, want.unbound, callFor(allowed, false, false), "change %d, unbound", allowed)
		assert.Equal(t, want.lifetimeEnded, callFor(allowed, true, false), "change %d, the lifetime has ended", allowed)
		assert.Equal(t, want.inKernel, callFor(allowed, true, true), "change %d, in the kernel", allowed)
	}
}

// Each case begins with an address that has 5 s left. The permit allows a lifetime of 7 s.
func TestPut(t *testing.T) {
	const s = time.Second
	well := func(*fakeVIP, *binding) {}
	unbound := func(_ *fakeVIP, b *binding) { _ = b.unbind() }
	removed := func(f *fakeVIP, _ *binding) { f.missing = true }
	lapsed := func(f *fakeVIP, _ *binding) { f.pause(5 * s) }
	lapses := func(f *fakeVIP, _ *binding) { f.onRefresh = func() { f.pause(5 * s) } }
	fails := func(err error) func(*fakeVIP, *binding) { return func(f *fakeVIP, _ *binding) { f.refreshErr = err } }
	for name, test := range map[string]struct {
		event            func(*fakeVIP, *binding)
		allowed, covered change
		want             putResult
		expiry           time.Duration // 0: unbound
	}{
		"no permit":               {well, noChange, noChange, putResult{}, 5 * s},
		"bound":                   {unbound, addition, addition, putResult{call: callBind, change: addition}, 7 * s},
		"bound too late":          {unbound, addition, restoration, putResult{call: callBind, change: addition, removal: permitEnded}, 0},
		"refreshed":               {well, addition, extension, putResult{call: callRefresh, change: extension}, 7 * s},
		"refreshed too late":      {well, addition, noChange, putResult{call: callRefresh, change: extension, removal: permitEnded}, 0},
		"restored":                {removed, restoration, restoration, putResult{call: callRefresh, change: restoration, missing: true}, 7 * s},
		"restored too late":       {removed, restoration, extension, putResult{call: callRefresh, change: restoration, missing: true, removal: permitEnded}, 0},
		"lapses in a refresh":     {lapses, restoration, restoration, putResult{call: callRefresh, change: addition, removal: permitEnded}, 0},
		"refreshed after a lapse": {lapsed, addition, addition, putResult{call: callRefresh, change: addition}, 12 * s},
		"extended":                {well, extension, extension, putResult{call: callExtend, change: extension}, 7 * s},
		"nothing to extend":       {removed, extension, addition, putResult{call: callExtend, change: extension, removal: foundMissing}, 0},
		"lapses in an extension":  {lapses, extension, extension, putResult{call: callExtend, change: restoration, removal: permitEnded}, 0},
		"too late to extend":      {lapsed, extension, addition, putResult{call: callUnbind, removal: lifetimeEnded}, 0},
		"refused":                 {fails(errTest), addition, addition, putResult{call: callRefresh, change: extension, refused: errTest}, 5 * s},
		"the answer is lost":      {fails(unix.ENOBUFS), addition, restoration, putResult{call: callRefresh, change: restoration, retry: unix.ENOBUFS}, 5 * s},
		"lost, and too late":      {fails(unix.ENOBUFS), addition, extension, putResult{call: callRefresh, change: restoration, retry: unix.ENOBUFS, removal: permitEnded}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				b := f.vip.newBinding(f.Now)
				b.put(verdict{addition, 5 * s, addition})
				test.event(f, b)
				assert.Equal(t, test.want, b.put(verdict{test.allowed, 7 * s, test.covered}))
				assert.Equal(t, test.expiry, b.expiry())
				calls := f.kernelCalls()
				assert.Equal(t, test.expiry == 0, calls[len(calls)-1] == "unbind")
			})
		})
	}
}

// "Why there is one owner" in docs/internals/protocol.md rests on this.
func TestOnlyPutGivesAnAddressALifetime(t *testing.T) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var callers []string
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		function := ""
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				function = n.Name.Name
			case *ast.SelectorExpr:
				if slices.Contains([]string{"Bind", "Refresh", "Extend"}, n.Sel.Name) && !isPackage(n.X, "status") {
					callers = append(callers, function+": "+n.Sel.Name)
				}
			}
		}
	}
	assert.ElementsMatch(t, []string{"put: Bind", "put: Refresh", "put: Extend"}, callers)
}

func isPackage(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}
