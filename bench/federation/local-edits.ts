/**
 * Edits custom resources in an invited secondary while its primary runs, hangs and is stopped, and prints a line of JSON
 * for each edit and condition. The servers, their mesh gateways and the controller are real; the Kubernetes API is a fake,
 * and the Envoys are simulated. It requires root.
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { Fleet, numbers } from '../../test/support/fleet/fleet.ts'
import type { Kind } from '../../test/support/fleet/resource-pool.ts'
import { GLOBAL_MANAGEMENT, invite } from '../../test/support/invited.ts'
import { KubeServer } from '../../test/support/kube-api.ts'
import { Cluster, type Workload } from '../soak/cluster.ts'
import { startController } from '../soak/controller.ts'
import { enterNamespaces, stopOnExit } from '../soak/process.ts'
import { until } from '../soak/wait.ts'
import { median } from '../support/child.ts'

/** Lets an edit's status update and publication finish before the next edit. */
const PAUSE_MS = 100
const TOKENS = { initial_management: GLOBAL_MANAGEMENT, agent: GLOBAL_MANAGEMENT }
const ACL = { enabled: true, default_policy: 'deny' }

const { values } = parseArgs({
  options: { cycles: { type: 'string', default: '3' }, rounds: { type: 'string', default: '9' } },
})
enterNamespaces()

const primaryBed = new TestBed()
const invitationFile = `${primaryBed.root}/invitation`
// The fleet's datacenter is always dc1.
const primary = await primaryBed.make({
  name: 'primary',
  primary: 'primary',
  token: GLOBAL_MANAGEMENT,
  settings: { acl: { ...ACL, tokens: TOKENS } },
})
const fleet: Fleet = new Fleet({
  settings: {
    primary_datacenter: undefined,
    federation: { invitation_file: invitationFile },
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    get acl() {
      return { ...ACL, tokens: { local_management: fleet.token, agent: fleet.token } }
    },
  },
})
const exit = stopOnExit(fleet.bed.programs, () => Promise.all([fleet.stop(), primaryBed.stop()]))
const gatewayAddress = await primaryBed.address()
const kube = await KubeServer.start({ after: () => undefined })
const cluster = new Cluster(fleet, kube)
const namespace = cluster.addNamespace()
const [callee, caller] = [cluster.addWorkload(namespace, 'http'), cluster.addWorkload(namespace, 'http')]
const removedCaller = cluster.addWorkload(namespace, 'http')
let version = 0
const currentPath = () => `/v${version}/`

async function startPrimary(): Promise<void> {
  primary.startServer()
  await primary.ready()
  primary.startGateway(gatewayAddress)
}

function signalPrimary(signal: NodeJS.Signals): void {
  for (const { pid } of [primary.server!, primary.gateway!]) process.kill(pid, signal)
}

/** Returns the milliseconds until a workload's sidecar has a text in its resources, or no longer has it. */
function sidecarTime({ name, pods }: Workload, kinds: readonly Kind[], text: string, isPresent: boolean) {
  const has = (kind: Kind) => pods[0]!.envoy!.resources(kind).some(({ bytes }) => bytes.includes(text))
  const what = `the sidecar of ${name} ${isPresent ? 'has' : 'lacks'} "${text}"`
  return eventually(what, () => kinds.some(has) === isPresent, { pollMs: 1 })
}

function setAllow(isAllowed: boolean): Promise<number> {
  cluster.putIntentions(callee, isAllowed ? [caller, removedCaller] : [caller])
  return sidecarTime(callee, ['extensionConfigs', 'routes'], removedCaller.service, isAllowed)
}

function changeRoute(): Promise<number> {
  version++
  cluster.putRouter(callee, [{ match: { http: { pathPrefix: currentPath() } }, destination: { numRetries: 1 } }])
  return sidecarTime(caller, ['routes'], currentPath(), true)
}

/** Without this, the baseline could be a primary that the secondary does not reach yet. */
const published = () =>
  until('the primary has the last edit', async () => {
    const { body } = await primary.client.expect('GET', `/v1/config/service-router/${callee.service}`)
    return body.includes(currentPath())
  })

const samples: { readonly edit: string; readonly primary: string; readonly ms: number }[] = []

async function measure(condition: string): Promise<void> {
  for (const _ of numbers(Number(values.rounds))) {
    await delay(PAUSE_MS)
    await setAllow(true)
    await delay(PAUSE_MS)
    samples.push({ edit: 'allow', primary: condition, ms: await setAllow(false) })
    await delay(PAUSE_MS)
    samples.push({ edit: 'route', primary: condition, ms: await changeRoute() })
  }
}

await startPrimary()
const invitation = await invite(primary, 'dc1', { ConfigWritePrefixes: [`${namespace}_`] })
writeFileSync(invitationFile, invitation, { mode: 0o600 })
await fleet.start()
fleet.datacenter.startGateway(await fleet.bed.address())
await until('the primary reads the secondary', () => primary.reads('dc1'))
startController(fleet, kube, invitation)
await Promise.all([cluster.addPod(callee), cluster.addPod(caller)])

await measure('warm-up')
for (const cycle of numbers(Number(values.cycles))) {
  if (cycle > 0) await startPrimary()
  await published()
  await measure('running')
  await published()
  signalPrimary('SIGSTOP')
  await measure('hanging')
  signalPrimary('SIGCONT')
  await published()
  await primaryBed.programs.stop()
  await measure('stopped')
}
for (const group of Map.groupBy(samples, (each) => `${each.edit} ${each.primary}`).values()) {
  const [{ ms: _, ...labels }, times] = [group[0]!, group.map(({ ms }) => Number(ms.toFixed(1)))]
  const line = { ...labels, edits: times.length, medianMs: median(times), maxMs: Math.max(...times) }
  process.stdout.write(`${JSON.stringify(line)}\n`)
}
await exit(0)
