/**
 * `hanse up`: starts and verifies a federation of two or more datacenters on this host.
 *
 * Each datacenter has a server (or several, with managed etcd), a mesh gateway, and a demo service with its sidecar, as
 * separate processes on loopback. All traffic between datacenters goes through the gateways. After startup, the real
 * CLI commands run the verification from the federation guide, and the federation keeps running until it is
 * interrupted.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { systemClock, waitForAbort } from '#base'
import { inspectEtcdBinary } from '#store'
import { datacenterFilePaths, etcdBinary, isDatacenterSetUp, rewriteServerConfigPaths } from './datacenter-files.ts'
import { localError } from './errors.ts'
import { LocalFederationRunner } from './federation-run.ts'
import {
  createFederationPlan,
  datacenterServers,
  type LocalFederationPlan,
  parseDatacenters,
  readFederationPlan,
  requirePortsFree,
  saveFederationPlan,
} from './plan.ts'
import { HANSE_EXECUTABLE } from './processes.ts'
import { verifyFederation } from './verification.ts'

const DEFAULT_DATACENTERS = 'dc1,dc2'
/**
 * Maximum number of attempts to make a plan with free ports. Another process may take a port after the port is selected
 * and before it is bound.
 */
const MAX_PLANS = 5

export interface UpCommandOptions {
  /**
   * The datacenter names, such as "dc1,dc2". Defaults to those saved in the data directory, or else two datacenters.
   */
  readonly datacenters?: string
  /**
   * The directory in which the federation is persisted, and from which it is resumed. Defaults to a temporary directory
   * that is deleted on exit.
   */
  readonly dataDir?: string
  readonly basePort?: number
  /** Servers per datacenter. Defaults to the number saved in the data directory, or else 1. */
  readonly servers?: number
  /** Whether Envoy is the data plane. Defaults to the setting saved in the data directory, or else false. */
  readonly envoy?: boolean
  /** Whether the secondaries are outbound-only. Defaults to the setting saved in the data directory, or else false. */
  readonly outboundOnly?: boolean
  /** Whether ACLs are enabled. Defaults to the setting saved in the data directory, or else true. */
  readonly acls?: boolean
  /** Whether gossip is encrypted. Defaults to the setting saved in the data directory, or else true. */
  readonly gossipEncryption?: boolean
  /** Whether to generate traffic after the verification. */
  readonly demoTraffic?: boolean
  /** Whether to exit after the verification instead of keeping the federation running. */
  readonly check: boolean
  readonly env: Readonly<Record<string, string | undefined>>
  readonly print: (line: string) => void
  /** Aborted when the user interrupts the command. */
  readonly signal: AbortSignal
}

/**
 * Starts and verifies a federation. Unless `check` is set, the federation then runs until the signal is aborted.
 *
 * @returns the exit status: 0 if the verification succeeded, otherwise 1
 * @throws UP_ codes
 */
export async function runLocalFederation(options: UpCommandOptions): Promise<number> {
  const root = options.dataDir === undefined ? mkdtempSync(join(tmpdir(), 'hanse-up-')) : resolve(options.dataDir)
  try {
    return await run(root, options)
  } finally {
    if (options.dataDir === undefined) rmSync(root, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function run(root: string, options: UpCommandOptions): Promise<number> {
  const { print, signal } = options
  const plan = await planFor(root, options)
  if (plan.datacenters.some((each) => each.others.length > 0)) await inspectEtcdBinary(etcdBinary(options.env))
  const startedMs = systemClock.nowMs()
  const seconds = () => ((systemClock.nowMs() - startedMs) / 1000).toFixed(1).padStart(5)
  const federation = new LocalFederationRunner({
    plan,
    env: options.env,
    progress: (line) => print(`[${seconds()} s] ${line}`),
  })
  const interrupted = waitForAbort(signal).then(() => 'interrupted' as const)
  const ended = new AbortController()
  let demo: Promise<void> | undefined
  try {
    if ((await Promise.race([federation.start().then(() => 'up' as const), interrupted])) === 'interrupted') return 1
    print(`[${seconds()} s] the federation is up`)
    const tokenFile = tokenFileOf(plan)
    // Suppress output after an interrupt, because cancelled steps would look like failures.
    const printUntilInterrupted = (line: string) => {
      if (!signal.aborted) print(line)
    }
    const verified = await verifyFederation(plan, { env: options.env, tokenFile, signal, print: printUntilInterrupted })
    if (signal.aborted) return 1
    if (options.check) return verified ? 0 : 1
    showNext(plan, root, options)
    if (options.demoTraffic) {
      const { runDemoTraffic } = await import('./demo-traffic.ts')
      const hasShop = options.dataDir === undefined
      demo = runDemoTraffic(plan, { hasShop, clientOf: (each) => federation.client(each), print, signal: ended.signal })
    }
    await Promise.race([interrupted, federation.anyFailed()])
    print('\nStopping')
    return verified ? 0 : 1
  } finally {
    ended.abort()
    await demo
    await federation.stop()
  }
}

async function planFor(root: string, options: UpCommandOptions): Promise<LocalFederationPlan> {
  const held = readFederationPlan(root)
  if (held) {
    const names = held.datacenters.map((entry) => entry.name).join(',')
    if (options.datacenters !== undefined && parseDatacenters(options.datacenters).join(',') !== names) {
      throw localError('UP_RESUME_DIFFERS', { path: root, held: names, asked: options.datacenters })
    }
    for (const [flag, has, asked] of [
      ['servers', held.datacenters[0] ? datacenterServers(held.datacenters[0]).length : 1, options.servers],
      ['envoy', held.datacenters[0]?.envoy !== undefined, options.envoy],
      ['outbound-only', held.datacenters[0]?.tunnels !== undefined, options.outboundOnly],
      ['acls', held.acls, options.acls],
      ['gossip-encryption', held.gossipEncryption, options.gossipEncryption],
    ] as const) {
      if (asked !== undefined && asked !== has) {
        throw localError('UP_RESUME_SETTING', { path: root, flag, held: String(has), asked: String(asked) })
      }
    }
    await requirePortsFree(held)
    return movedTo(root, held)
  }
  const names = parseDatacenters(options.datacenters ?? DEFAULT_DATACENTERS)
  const safeguards = { acls: options.acls ?? true, gossipEncryption: options.gossipEncryption ?? true }
  const size = {
    servers: options.servers ?? 1,
    basePort: options.basePort,
    envoy: options.envoy,
    outboundOnly: options.outboundOnly,
  }
  const plan = await planWithFreePorts(
    () => createFederationPlan(root, names, size, safeguards),
    options.basePort !== undefined,
  )
  saveFederationPlan(root, plan)
  return plan
}

/** Retries with a new plan if a port is in use, unless the user chose the ports. @throws UP_PORT_TAKEN */
async function planWithFreePorts(
  make: () => Promise<LocalFederationPlan>,
  fixed: boolean,
): Promise<LocalFederationPlan> {
  for (let attempt = 1; ; attempt++) {
    const plan = await make()
    try {
      await requirePortsFree(plan)
      return plan
    } catch (error) {
      if (fixed || attempt === MAX_PLANS || !localError.is(error, 'UP_PORT_TAKEN')) throw error
    }
  }
}

/** Returns the path of the management token file, for the user. */
function tokenFileOf({ acls, datacenters: [primary] }: LocalFederationPlan): string | undefined {
  return acls && primary ? datacenterFilePaths(primary).token('bootstrap') : undefined
}

function showNext(plan: LocalFederationPlan, root: string, options: UpCommandOptions): void {
  options.print('\nAddresses')
  for (const { name, ports, primary } of plan.datacenters) {
    const role = primary ? 'primary  ' : 'secondary'
    options.print(
      `  ${name}  ${role}  HTTP http://127.0.0.1:${ports.http}   DNS 127.0.0.1:${ports.dns}   mesh gateway 127.0.0.1:${ports.gateway}   demo http://127.0.0.1:${ports.demo}`,
    )
  }
  const [first] = plan.datacenters
  const login = plan.acls ? '   log in with the bootstrap token, below' : ''
  options.print(`\nIn a browser\n  http://127.0.0.1:${first?.ports.http}/ui/${login}`)
  options.print('\nIn a second terminal')
  for (const datacenter of plan.datacenters) {
    const { name, ports } = datacenter
    for (const { node, ports: own } of datacenterServers(datacenter).slice(1)) {
      options.print(`  # ${node} of ${name} listens on 127.0.0.1:${own.http}`)
    }
    options.print(`  export CONSUL_HTTP_ADDR=127.0.0.1:${ports.http}   # ${name}`)
  }
  const tokenFile = tokenFileOf(plan)
  if (tokenFile !== undefined) options.print(`  export CONSUL_HTTP_TOKEN_FILE=${tokenFile}   # management token`)
  const [primary, other] = plan.datacenters
  if (!primary || !other) return
  options.print(`\n  ${HANSE_EXECUTABLE} federation status`)
  if (options.demoTraffic) options.print(`  ${HANSE_EXECUTABLE} traffic`)
  options.print(`  ${HANSE_EXECUTABLE} services register my-service.json`)
  options.print(`  ${HANSE_EXECUTABLE} catalog nodes -datacenter ${other.name}`)
  options.print(`  dig @127.0.0.1 -p ${primary.ports.dns} hello-${other.name}.service.${other.name}.consul SRV`)
  const kept =
    options.dataDir === undefined
      ? 'deleted on exit; use -data-dir with "hanse up" to keep them'
      : 'kept; run the same command to resume'
  options.print(`\nFiles and logs: ${root} (${kept})`)
  options.print(`Federation secret: ${datacenterFilePaths(primary).secret}`)
  if (tokenFile !== undefined) options.print(`Bootstrap token: ${tokenFile} (management token; readable only by you)`)
  options.print('\nCtrl-C stops everything.')
}

/** Updates the plan and the server configurations if the directory was moved or copied. */
function movedTo(root: string, held: LocalFederationPlan): LocalFederationPlan {
  const moved = held.datacenters.map((former) => ({ former, plan: { ...former, directory: join(root, former.name) } }))
  if (moved.every(({ former, plan }) => former.directory === plan.directory)) return held
  for (const { former, plan } of moved)
    if (isDatacenterSetUp(plan)) rewriteServerConfigPaths(plan, dirname(former.directory), root)
  const plan = { ...held, datacenters: moved.map((each) => each.plan) }
  saveFederationPlan(root, plan)
  return plan
}
