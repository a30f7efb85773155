/**
 * Smoke tests of the benchmarks of sidecars. They need root and HANSE_ENVOY.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('envoy')
smokeTest('sidecar-cost')
smokeTest('request-cost')
smokeTest('idle-sidecar')
smokeTest('caller-ip')
smokeTest('egress-audit')
