// Runs the Gateway API conformance suite.
package gateway

import (
	"flag"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
	"sigs.k8s.io/gateway-api/conformance/tests"
)

// The suite's own -run-test takes one name, and ignores the features of the GatewayClass.
var only = flag.String("tests", "", "comma-separated names of the tests to run (default: all)")

// Two lines in the Corefile of the suite's DNS forwarder, which only the UDPRoute tests query. `forward` names public
// resolvers, and the harness's CoreDNS does not start with `whoami`, a plugin that it lacks.
var forwarder = regexp.MustCompile(`(?m)^ *(forward \. .*|whoami)\n`)

// withoutForwarder serves the suite's manifests, except for those two lines.
type withoutForwarder struct{ fs.FS }

func (manifests withoutForwarder) ReadFile(name string) ([]byte, error) {
	text, err := fs.ReadFile(manifests.FS, name)
	return forwarder.ReplaceAll(text, nil), err
}

func TestConformance(t *testing.T) {
	options := conformance.DefaultOptions(t)
	options.ManifestFS = []fs.FS{withoutForwarder{&conformance.Manifests}}
	if *only != "" {
		names := strings.Split(*only, ",")
		for _, test := range tests.ConformanceTests {
			if !slices.Contains(names, test.ShortName) {
				options.SkipTests = append(options.SkipTests, test.ShortName)
			}
		}
	}
	conformance.RunConformanceWithOptions(t, options)
}
