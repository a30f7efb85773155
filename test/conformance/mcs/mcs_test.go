// Runs the Multi-Cluster Services conformance suite, which registers its specs and flags when it is imported.
package mcs

import (
	"testing"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"
	_ "sigs.k8s.io/mcs-api/conformance"
)

func TestConformance(t *testing.T) {
	gomega.RegisterFailHandler(ginkgo.Fail)
	ginkgo.RunSpecs(t, "Multi-Cluster Services")
}
