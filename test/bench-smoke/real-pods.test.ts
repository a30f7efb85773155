/**
 * Smoke tests of the benchmarks of a fleet with real pods, and of the soak. They need root and HANSE_ENVOY.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('cluster-allow-all')
smokeTest('cluster-events')
smokeTest('cluster-rollout')
smokeTest('soak')
