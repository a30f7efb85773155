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

var forwarder = regexp.MustCompile(`(?m)^ *forward \. .*\n`)

// withoutForwarder serves the suite's manifests, except for the line that makes its CoreDNS query public resolvers.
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
