/**
 * Test fixture for local services and checks: a real catalog on an in-memory engine, a real data directory, an optional
 * manual clock, and helpers for writing definitions.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Clock, type Logger, ManualClock, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import {
  AgentCheckDefinition,
  AgentServiceDefinition,
  type HealthCheck,
  type NodeService,
  RegisterRequest,
} from '#codec'
import { ACLS_DISABLED_SETTINGS, type AclSettingsAndTokens, catalog, RpcEndpoints } from '#endpoints'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { serverDatacenterView } from '../../server-view.ts'
import { RegisteredServices, type RegisteredServicesOptions } from '../registered-services.ts'
import { openServerRegistrationStore } from '../server-store.ts'

export const NODE = 'a1'
const STRICT = { unknownKeys: 'refuse' } as const
export const serviceOf = (body: object) => AgentServiceDefinition.fromJson(body, '', STRICT)
export const checkOf = (body: object) => AgentCheckDefinition.fromJson(body, '', STRICT)

export interface Fixture {
  readonly state: State
  readonly endpoints: RpcEndpoints
  readonly dataDir: string
  /** The names of the catalog operations that agents called. */
  readonly calls: string[]
  start(more?: Partial<RegisteredServicesOptions>): Promise<RegisteredServices>
}

/** Creates a datacenter with one node, on which a test's agents run one after another. */
export async function fixture(
  context: TestContext,
  agentDependencies: { clock?: Clock; log?: Logger } = {},
  acl: Partial<AclSettingsAndTokens> = {},
): Promise<Fixture> {
  const engine = await openMemoryStore()
  const metrics = new Metrics()
  const shared = { clock: systemClock, random: seededRandom(1), log: silentLogger, metrics }
  const state = await State.open({ engine, ...shared, datacenter: 'dc1' })
  const nowhere = async (): Promise<never> => {
    throw new Error('there is no other datacenter')
  }
  const endpoints = new RpcEndpoints({
    datacenter: 'dc1',
    primaryDatacenter: 'dc1',
    state,
    router: {
      datacenter: 'dc1',
      primaryDatacenter: 'dc1',
      forward: nowhere,
      open: nowhere,
      aliveServers: () => [],
      datacenters: () => ['dc1'],
      datacenterMaps: () => [],
    },
    ports: {
      keyring: { lan: { list: nowhere, install: nowhere, use: nowhere, remove: nowhere } },
      leaderAddress: () => '',
      peers: () => [],
    },
    ...shared,
    acl: { ...ACLS_DISABLED_SETTINGS, ...acl },
  })
  const dataDir = mkdtempSync(join(tmpdir(), 'hanse-local-'))
  const agents: RegisteredServices[] = []
  context.after(async () => {
    for (const agent of agents) await pumped(agent.stop(), agentDependencies.clock)
    await state.close()
    await engine.close()
    rmSync(dataDir, { recursive: true })
  })
  const node = RegisterRequest.of({ Node: NODE, Address: '127.0.0.1' })
  await endpoints.call(catalog.register, node, { internal: true })
  const counted = countedCatalog(endpoints)
  return {
    state,
    endpoints,
    dataDir,
    calls: counted.calls,
    async start(more = {}) {
      const options = { nodeName: NODE, checkUpdateIntervalMs: 60_000, services: [], checks: [], ...more }
      const agent = new RegisteredServices(options, {
        ...shared,
        ...agentDependencies,
        view: serverDatacenterView(NODE, { endpoints: counted.endpoints, state }),
        store: openServerRegistrationStore(dataDir, agentDependencies.log ?? silentLogger),
      })
      agents.push(agent)
      await pumped(agent.start(), agentDependencies.clock)
      return agent
    },
  }
}

const LIMIT_MS = 10_000
/** Waits until a condition holds. @param clock - a manual clock, whose due timers are run while waiting */
export async function until(what: string, holds: () => boolean, clock?: ManualClock): Promise<void> {
  for (const end = systemClock.nowMs() + LIMIT_MS; !holds();) {
    assert.ok(systemClock.nowMs() < end, `timed out waiting for: ${what}`)
    clock?.advance(0)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/** Returns the catalog's services and checks for the agent's node. */
export function held({ state }: Fixture): {
  readonly services: readonly NodeService[]
  readonly checks: readonly HealthCheck[]
} {
  return state.read((tx) => ({ services: tx.services.ofNode(NODE), checks: tx.checks.ofNode(NODE) })).value
}
export const allowAll = () => {}
export const keep = { replaceExistingChecks: false, authorize: allowAll }
export const replaceAll = { replaceExistingChecks: true, authorize: allowAll }

/** Runs a manual clock's due timers until the work completes. */
export async function pumped<T>(work: Promise<T>, clock: Clock | undefined): Promise<T> {
  if (!(clock instanceof ManualClock)) return work
  let done = false
  const finish = () => {
    done = true
  }
  work.then(finish, finish)
  while (!done) {
    clock.advance(0)
    await new Promise((resolve) => setImmediate(resolve))
  }
  return work
}

/** Wraps the endpoints to record calls and to inject failures. */
export function countedCatalog(endpoints: RpcEndpoints): {
  readonly endpoints: RpcEndpoints
  readonly calls: string[]
  readonly broken: { on: boolean }
  /** Nodes for which every write fails. */
  readonly refused: Set<string>
} {
  const calls: string[] = []
  const broken = { on: false }
  const refused = new Set<string>()
  const call = (operation: typeof catalog.register, args: RegisterRequest) => {
    calls.push(operation.name)
    return broken.on || refused.has(args.Node)
      ? Promise.reject(new Error('the disk is full'))
      : endpoints.call(operation, args)
  }
  return { endpoints: Object.create(endpoints, { call: { value: call } }), calls, broken, refused }
}
