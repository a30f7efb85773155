/**
 * What must hold after every history. The facts come from real calls, and `status` is then compared with them.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:tls'
import { MINUTE_MS } from '#base'
import type { FederationStatus } from '#client'
import { within } from './fast-time.ts'
import { greetingOf, type Machine, PORTS } from './machine.ts'
import { isIsolated } from './network.ts'
import { setIntention } from './setup.ts'
import { type Leaf, succeeds, type World } from './world.ts'

const INTENTION_DELAY_MS = 30_000

export const problemsOf = (status: FederationStatus) =>
  [status, ...status.Datacenters].flatMap(({ Problems }) => Problems)

/** Summarizes a status for the report of a failure. */
export function describeStatus(status: FederationStatus): string {
  const states = status.Datacenters.map(({ Name, State }) => `${Name} ${State}`).join(', ')
  const problems = problemsOf(status).map(({ Code, Message, Hint }) => `\n    ${Code}: ${Message}\n      hint: ${Hint}`)
  return `${status.Datacenter}: primary ${status.PrimaryDatacenter}; ${states}${problems.join('')}`
}

/** Returns the pairs, such as `dc1>dc2`, for which the probe does not give the expected result. */
async function exceptions(
  callers: readonly Machine[],
  targets: readonly Machine[],
  probe: (from: Machine, to: Machine) => Promise<boolean>,
  expected: boolean,
): Promise<string> {
  const pairs = callers.flatMap((from) =>
    targets.map(async (to) => ((await probe(from, to)) === expected ? [] : `${from.name}>${to.name}`)),
  )
  return (await Promise.all(pairs)).flat().join(' ')
}

const calls = (from: Machine, to: Machine) => from.calls(to.name)
const queries = (from: Machine, to: Machine) =>
  succeeds(from.api('', 'GET', '/v1/catalog/nodes', { query: { dc: to.name } }))
const assertNone = (what: string, found: string) => assert.ok(found === '', `${what}: ${found}`)

/** Whether a sidecar accepts a certificate from a caller that bypasses the gateways and verifies nothing. */
async function accepts({ host, name }: Machine, { CertPEM: cert, PrivateKeyPEM: key }: Leaf): Promise<boolean> {
  return (await greetingOf(connect({ host, port: PORTS.sidecar, cert, key, rejectUnauthorized: false }))) === name
}

/** Asserts that all members follow the same member, and reach each other's servers and services. */
export async function assertConnected(world: World): Promise<void> {
  const members = world.runningMembers
  const primaries = await Promise.all(members.map(async (each) => (await world.status(each)).PrimaryDatacenter))
  const [primary = ''] = primaries
  const described = members.map(({ name }, index) => `${name} follows ${primaries[index]}`).join(', ')
  assert.ok(new Set(primaries).size === 1 && world.members.has(primary), `not one primary: ${described}`)
  assertNone('RPC fails', await exceptions(members, members, queries, true))
  assertNone('calls fail', await exceptions(members, members, calls, true))
  if (!world.isDisturbed) assert.equal(primary, world.primary)
  world.primary = primary
}

/** Asserts that every member's status is healthy, and shows exactly the members. */
export async function assertHealthyStatus(world: World): Promise<void> {
  const expected = [...world.members].sort().join()
  for (const machine of world.runningMembers) {
    const status = await world.status(machine)
    assert.ok(status.isHealthy, `the status of ${machine.name} is not healthy`)
    const shown = status.Datacenters.map(({ Name }) => Name)
      .sort()
      .join()
    assert.ok(shown === expected, `the status of ${machine.name} shows ${shown} instead of ${expected}`)
  }
}

/** Asserts that no member's status calls a lost or partitioned member `ok`. */
export async function assertOutageIsReported(world: World, name: string): Promise<void> {
  if (!world.members.has(name)) return
  await within(2 * MINUTE_MS, async () => {
    for (const machine of world.runningMembers) {
      if (machine.name === name || isIsolated(machine.host)) continue
      const { Datacenters, isHealthy } = await world.status(machine)
      const state = Datacenters.find(({ Name }) => Name === name)?.State
      // A datacenter from an old backup may never have heard of the member.
      if (state === undefined && !(await world.listed(machine, 'active').catch((): string[] => [])).includes(name))
        continue
      assert.ok(!isHealthy && state !== 'ok', `the status of ${machine.name} hides the outage of ${name}`)
    }
  })
}

/** Asserts that the removed datacenters have no access, and do not claim to have any. */
export async function assertRemovedStayOut(world: World): Promise<void> {
  const members = world.runningMembers
  const removed = world.running.filter(({ name }) => world.removals.has(name))
  const intrudes = async ({ name }: Machine, to: Machine) => {
    const leaf = world.leafs.get(name)
    return leaf !== undefined && (await accepts(to, leaf))
  }
  assertNone('RPC of a removed datacenter works', await exceptions(removed, members, queries, false))
  assertNone('a removed datacenter calls', await exceptions(removed, members, calls, false))
  assertNone('a removed datacenter is called', await exceptions(members, removed, calls, false))
  assertNone('a removed certificate is accepted', await exceptions(removed, members, intrudes, false))
  for (const machine of removed) {
    const reached = (await world.status(machine)).Datacenters.filter(
      ({ Name, State }) => world.members.has(Name) && State === 'ok',
    )
    assertNone(`the status of removed ${machine.name} says "ok" for`, reached.map(({ Name }) => Name).join())
  }
}

/** Asserts that a new deny stops the calls in and between all members, and that a new allow resumes them. */
export async function assertNewDenyApplies(world: World): Promise<void> {
  const [members, primary] = [world.runningMembers, world.machine(world.primary)]
  for (const action of ['deny', 'allow'] as const) {
    await setIntention(primary, await world.globalToken(primary), action)
    await within(INTENTION_DELAY_MS, async () =>
      assertNone(`a new ${action} does not apply to`, await exceptions(members, members, calls, action === 'allow')),
    )
  }
  // Shows that accepts() can succeed, so that its failure for a removed datacenter means something.
  assert.ok(await accepts(primary, await leafOf(world, primary)), 'the primary rejects its own certificate')
}

export const leafOf = async (world: World, machine: Machine): Promise<Leaf> =>
  machine.api(await world.adminToken(machine), 'GET', '/v1/agent/connect/ca/leaf/web')
