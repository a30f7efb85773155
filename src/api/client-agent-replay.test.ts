/**
 * Replays the recordings of Consul's HTTP API and DNS through client agents, which must respond exactly like servers.
 */
import { after } from 'node:test'
import { testThroughClientAgents } from './testing/client-agent-fixture.ts'

after(testThroughClientAgents())

const REPLAYS = ['./replay.test.ts', './acl-replay.test.ts', './mesh-replay.test.ts', './dns-replay.test.ts']
// A module runs once for each URL, and these files also run on their own, possibly in this process.
await Promise.all(REPLAYS.map((file) => import(`${file}?client-agent`)))
