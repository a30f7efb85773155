// Runs the Gateway API conformance suite.
package gateway

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
	"sigs.k8s.io/gateway-api/conformance/tests"
)

// The suite's own -run-test takes one name, and ignores the features of the GatewayClass.
var only = flag.String("tests", "", "comma-separated names of the tests to run (default: all)")

func TestConformance(t *testing.T) {
	options := conformance.DefaultOptions(t)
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
