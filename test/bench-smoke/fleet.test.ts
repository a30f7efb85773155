/**
 * Smoke tests of the benchmarks of a fleet with simulated Envoys. They need HANSE_ETCD.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('xds')
smokeTest('cluster-etcd')
smokeTest('cluster-handover')
smokeTest('cluster-large')
