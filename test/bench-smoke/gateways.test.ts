/**
 * Smoke tests of the benchmarks of gateways and WAN links. They need root, Go, HANSE_ENVOY and HANSE_HAPROXY.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('gateway')
smokeTest('gateway-connections')
smokeTest('tunnel')
smokeTest('stream-throughput')
