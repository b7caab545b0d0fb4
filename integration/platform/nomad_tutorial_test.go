package platform

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestNomadTutorial follows the tutorial with raw_exec, and then with Docker.
func TestNomadTutorial(t *testing.T) {
	s := newTutorial(t, "tutorials/nomad.md")
	s.next("nomad job run")
	s.Regexp(`10.77.0.100 +held +`+s.ready().Name, s.next("consul-vip status"))
	s.operate("job", "stop", "-purge", job)
	s.Await(s.Addresses.Unbound())

	engine, _ := docker(s.Scene, s.Servers[0])
	archive := releaseFile(t, "*-image.tar")
	s.NoError(os.Symlink(archive, filepath.Join(s.dir, filepath.Base(archive))))
	s.env = append(s.env, "DOCKER_HOST=unix://"+engine.Socket)
	image := regexp.MustCompile(`Loaded image: (\S+)`).FindStringSubmatch(s.next("docker load"))
	s.Len(image, 2, "the name of the image")
	s.next("nomad job run", "IMAGE", image[1])
	owner := s.ready()
	// The container does not get the scene's prefix from the environment.
	s.Regexp(`10.77.0.100 +held +`+owner.Name, s.next("nomad alloc exec", "status", "status -prefix="+s.Name))

	id := s.allocation(owner).ID[:8]
	s.Contains(s.next("nomad node status"), owner.Name)
	s.Contains(s.next("nomad job status"), id)
	s.next("nomad alloc stop", "ALLOC", id)
	s.handedOver(owner)
	s.next("nomad job eval")
	s.ready()
	s.next("nomad job stop")
	s.Await(s.Addresses.Unbound())
	s.Empty(s.commands, "commands of the tutorial that were not run")
}
