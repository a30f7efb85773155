/**
 * Smoke tests of the benchmarks of federation, peering and traffic reports. They need root and HANSE_ENVOY.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('federation')
smokeTest('peering')
smokeTest('local-entries')
smokeTest('traffic')
smokeTest('traffic-scale')
