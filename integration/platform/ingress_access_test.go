package platform

// The tutorial's step for Consul's ACLs.

import "github.com/consul-vip/consul-vip/integration/scene"

const traefikTokenFile = "/etc/traefik.token"

// givesAccess gives consul-vip and Traefik their tokens.
func (s *ingress) givesAccess() {
	s.T.Helper()
	first := s.systems[0]
	s.createsTokens()
	write(first, "vip.hcl", s.does(first, "cat vip.hcl")+s.page.next("consul { token_file"))
	s.administers(s.page.next("consul acl policy create"))
	for _, b := range s.systems {
		s.hasToken(b, traefikTokenFile)
		s.keeps(b, tokenFile, traefikTokenFile)
	}

	s.env = []string{"CONSUL_HTTP_TOKEN=" + scene.ManagementToken}
	s.Await(s.prints(first, "consul-vip doctor -config=vip.hcl || true", `ok +acl `))
	s.addsToTraefik("env {", "config {")
	s.does(first, s.runTraefik)
	for _, b := range s.systems {
		s.AwaitWithin(3*scene.Soon, s.prints(b, "cat /proc/$(pgrep -x traefik)/environ", traefikTokenFile))
	}
}
