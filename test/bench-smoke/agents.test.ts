/**
 * Smoke tests of the benchmarks of agents. They need HANSE_ETCD and HANSE_CONSUL.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('start')
smokeTest('memory')
smokeTest('idle')
smokeTest('steady')
smokeTest('client-agent')
