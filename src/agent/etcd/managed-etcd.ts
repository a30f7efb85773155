/**
 * Managed etcd: the co-located etcd member that runs next to a server. For high availability, the member forms a
 * cluster with the members of the datacenter's other servers. The member is supervised while the server runs, and
 * removed when the server leaves.
 *
 * peers.ts discovers the other servers through gossip. bootstrap.ts and joining.ts create or join the cluster.
 * record.ts persists the member's identity.
 */
import { type Clock, errorMessageOf, formatHostPort, type HanseError, type Logger, type Random, sleep } from '#base'
import type { GossipPool } from '#gossip'
import type { TlsIdentity } from '#net'
import {
  type EtcdBinary,
  EtcdMaintenance,
  EtcdMemberProcess,
  EtcdMembership,
  type EtcdTlsCredentials,
  type EtcdTlsFiles,
  inspectEtcdBinary,
  type StoreEngine,
} from '#store'
import { agentError } from '../agent-errors.ts'
import type { RuntimeConfig, StoreConfig } from '../config/runtime.ts'
import { isDerivedIdentity } from '../local-ca/certificates.ts'
import { linkLocalCaFile, writeLocalCaFile } from '../local-ca/files.ts'
import { rejectOldServers } from '../members/old-servers.ts'
import type { EtcdBootstrapDecision, InitialEtcdMember } from './bootstrap.ts'
import { createEtcdIdentityGetter, datacenterServerDnsName, validatedEtcdTlsFiles } from './certificates.ts'
import { assertEtcdMemberNotCloned, becomeEtcdVoter, joinEtcdCluster } from './joining.ts'
import { EtcdMembers } from './members.ts'
import { awaitBootstrapDecision } from './peer-discovery.ts'
import { EtcdPeerDiscovery } from './peers.ts'
import { EtcdDirectory, type EtcdMemberRecord } from './record.ts'

export interface ManagedEtcdOptions {
  readonly config: RuntimeConfig
  readonly store: Extract<StoreConfig, { kind: 'own-etcd' }>
  readonly dataDir: string
  readonly nodeId: string
  readonly identity: () => TlsIdentity | undefined
  /** Set if this server may only join a datacenter. It is thrown instead of creating one. */
  readonly creationRefusal?: HanseError | undefined
  /**
   * Migrates this server's existing data into the new etcd, before any other server may use that etcd. If `fill` is
   * set, this server bootstraps etcd alone and the other servers join afterwards.
   */
  readonly fill?: ((clientUrl: string, identity: () => EtcdTlsCredentials | undefined) => Promise<void>) | undefined
}

export interface ManagedEtcdDependencies {
  readonly lan: GossipPool
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  /** Aborted if the server is stopped during startup. */
  readonly signal: AbortSignal
  /** Called when the other members have removed this member. */
  readonly onRemoved: () => void
}

const TOKEN_BYTES = 8
/** Long enough for gossip to spread a tag. */
const ANNOUNCEMENT_MS = 2_000
/** Outlasts a member's restart. */
const RESTART_LEASE_MS = 30_000

/** Launch settings of a member, other than its identity. */
interface LaunchSettings {
  readonly tls: EtcdTlsFiles | undefined
  readonly binary: EtcdBinary
  /**
   * Called before etcd is launched, after any etcd process from an earlier start has exited. Throws if the member must
   * not start.
   */
  readonly check?: () => Promise<void>
}

export class ManagedEtcd {
  readonly identity: () => EtcdTlsCredentials | undefined
  readonly members: EtcdMembers
  readonly #options: ManagedEtcdOptions
  readonly #dependencies: ManagedEtcdDependencies
  readonly #host: string
  readonly #clientUrl: string
  readonly #self: InitialEtcdMember
  readonly #directory: EtcdDirectory
  readonly #peers: EtcdPeerDiscovery
  readonly #membership: EtcdMembership
  readonly #upkeep: EtcdMaintenance
  /** The CAs that the member has loaded; undefined without TLS. */
  #loadedCaPem: string | undefined
  #process: EtcdMemberProcess | undefined
  #state: 'starting' | 'running' | 'leaving' | 'removed' = 'starting'

  private constructor(options: ManagedEtcdOptions, dependencies: ManagedEtcdDependencies) {
    const { config, store, dataDir, identity } = options
    const { clock, random, log } = dependencies
    const scheme = identity() ? 'https' : 'http'
    this.#options = options
    this.#dependencies = dependencies
    this.#host = store.advertiseHost || config.advertiseAddress
    this.#clientUrl = `${scheme}://${formatHostPort(this.#host, store.clientPort)}`
    const peerUrl = `${scheme}://${formatHostPort(this.#host, store.peerPort)}`
    this.#self = { name: config.nodeName, peerUrl }
    this.#directory = new EtcdDirectory(dataDir)
    const own = { clientUrl: this.#clientUrl, peerUrl }
    this.#peers = new EtcdPeerDiscovery({ own, datacenter: config.datacenter }, dependencies)
    this.identity = createEtcdIdentityGetter(identity, datacenterServerDnsName(config))
    this.#membership = new EtcdMembership({ endpoints: [this.#clientUrl], identity: this.identity, clock, random })
    this.members = new EtcdMembers(this.#clientUrl, { membership: this.#membership, clock, log })
    this.#upkeep = new EtcdMaintenance({
      endpoints: () => this.members.endpoints,
      isResponsible: () => this.#peers.isReconciler(),
      identity: this.identity,
      clock,
      random,
      log,
    })
    dependencies.signal.addEventListener('abort', () => this.#upkeep.stop(), { once: true })
  }

  /**
   * Starts this server's etcd member and resolves once it is a voter. On failure, nothing is left running.
   *
   * @throws ETCD_NOT_FOUND, ETCD_TOO_OLD, ETCD_ENDS, ETCD_CERTIFICATE, ETCD_FOREIGN, ETCD_ADDRESS_TAKEN,
   *   ETCD_NAME_TAKEN, ETCD_REMOVED, STORE_LOCKED; the signal's reason
   */
  static async start(options: ManagedEtcdOptions, dependencies: ManagedEtcdDependencies): Promise<ManagedEtcd> {
    const own = new ManagedEtcd(options, dependencies)
    try {
      await own.#start()
      return own
    } catch (error) {
      await own.stop()
      throw error
    }
  }

  async #start(): Promise<void> {
    const { config, store, identity } = this.#options
    const { signal } = this.#dependencies
    const earlier = this.#directory.read(this.#owner)
    const own = identity()
    const configured = validatedEtcdTlsFiles(config, this.#host, own)
    const binary = await inspectEtcdBinary(store.binary, { signal })
    const tls = configured && own && { ...configured, ...this.#writeTlsFiles(own) }
    this.#loadedCaPem = tls && own?.caPem
    const run = { tls, binary }
    if (earlier !== undefined && (await this.#tryResume(earlier, run))) return
    const record = await this.#bootstrapOrJoin(run)
    if (!(await this.#ready())) throw agentError('ETCD_REMOVED', { name: config.nodeName })
    await this.#finishStart(record)
  }

  /** etcd's paths are links: to the configured files, or to an identity that the server has derived from them. */
  #writeTlsFiles(identity: TlsIdentity): Pick<EtcdTlsFiles, 'ca' | 'cert' | 'key'> {
    const { dataDir, config } = this.#options
    const { caFile, certFile, keyFile } = config.tls.internalRpc
    const own = (name: string, text: string) =>
      isDerivedIdentity(identity) ? writeLocalCaFile(dataDir, name, text) : undefined
    // One file makes certificate and key change together.
    const pair = own('server.pem', `${identity.certPem}\n${identity.keyPem}`)
    return {
      ca: linkLocalCaFile(dataDir, 'etcd-ca.pem', own('trusted.pem', identity.caPem) ?? caFile),
      cert: linkLocalCaFile(dataDir, 'etcd-cert.pem', pair ?? certFile),
      key: linkLocalCaFile(dataDir, 'etcd-key.pem', pair ?? keyFile),
    }
  }

  /** Gives the member the server's current identity. etcd reads its certificate for each connection. */
  updateTlsFiles(): void {
    const identity = this.#options.identity()
    if (identity && this.#loadedCaPem !== undefined) this.#writeTlsFiles(identity)
  }

  /** etcd reads its CAs only at startup. So new CAs restart the members, one at a time, and only while all of them run. */
  async loadCas(engine: StoreEngine, signal: AbortSignal): Promise<void> {
    const identity = this.#options.identity()
    if (!identity || this.#loadedCaPem === undefined || this.#state !== 'running') return
    if (identity.caPem === this.#loadedCaPem) return
    const lease = engine.lease('etcd-restart', { ttlMs: RESTART_LEASE_MS, holder: this.#self.name })
    const held = await lease.acquire(signal)
    try {
      for (const member of await this.#membership.list({ signal })) {
        if (!(await this.#membership.isRunning(member, { signal })))
          throw new Error(`cannot restart etcd with the new CAs while its member "${member.name}" is down`)
      }
      held.throwIfAborted()
      this.#dependencies.log.info('restarting the managed etcd, to load the new CAs')
      await this.#process?.restart()
      this.#loadedCaPem = identity.caPem
      await this.#ready(signal)
      this.#membership.useEndpoints(this.members.endpoints)
    } finally {
      await lease.release()
    }
  }

  get #owner() {
    const { config, nodeId } = this.#options
    return { datacenter: config.datacenter, nodeId, name: config.nodeName }
  }

  get #joining() {
    return { ...this.#dependencies, peers: this.#peers, membership: this.#membership }
  }

  /** Restarts the existing member. @returns false if this server is no longer a member and must join again */
  async #tryResume(record: EtcdMemberRecord, run: LaunchSettings): Promise<boolean> {
    const { log, clock } = this.#dependencies
    const { bootstrap, begun } = record
    if (!this.#directory.hasData && (begun || bootstrap === undefined)) {
      if (begun) log.warn('etcd data is missing, rejoining the cluster as a new member')
      this.#directory.putAside(clock.wallMs())
      return false
    }
    // This server already has etcd data. Advertise its etcd phase through gossip, so that new servers wait for it
    // instead of bootstrapping a new cluster.
    if (bootstrap && !begun) await this.#peers.announce('bootstrapping', '', bootstrap.token)
    else await this.#peers.announce('waiting')
    const hasMoved = record.peerUrl !== undefined && record.peerUrl !== this.#self.peerUrl
    const check = async () => (hasMoved ? assertEtcdMemberNotCloned(this.#self, this.#joining) : undefined)
    await this.#launch({ ...run, check }, bootstrap?.members ?? [this.#self], bootstrap?.token)
    if (await this.#ready()) {
      await this.#finishStart(record)
      return true
    }
    log.warn('while this server was down, it was removed from etcd; rejoining as a new member')
    this.putAside()
    this.#state = 'starting'
    return false
  }

  async #launch(
    { tls, binary, check }: LaunchSettings,
    cluster: readonly InitialEtcdMember[],
    token?: string,
  ): Promise<void> {
    const { config, store } = this.#options
    const options = {
      ...store,
      ...this.#self,
      clientUrl: this.#clientUrl,
      dataDir: this.#directory.dataDir,
      fileBytes: this.#directory.fileBytes,
      bindAddress: config.bindAddress,
      electionTimeoutMs: config.performance.election.etcdElectionTimeoutMs,
      tls,
      cluster,
      isNew: token !== undefined,
      token: token === undefined ? 'hanse' : `hanse-${token}`,
    }
    const dependencies = { ...this.#dependencies, onRemoved: () => this.#removed() }
    this.#process = new EtcdMemberProcess(options, binary, dependencies)
    await this.#process.start(check)
  }

  async #finishStart(record: EtcdMemberRecord): Promise<void> {
    if (!record.begun) await this.#options.fill?.(this.#clientUrl, this.identity)
    this.#directory.write({ ...record, begun: true, peerUrl: this.#self.peerUrl })
    this.#process?.markReady()
    this.#state = 'running'
    await this.#peers.announce('member')
    await this.members.startPolling()
    await this.#upkeep.start()
  }

  #removed(): void {
    const wasRunning = this.#state === 'running'
    if (this.#state !== 'leaving') this.#state = 'removed'
    if (wasRunning) this.#dependencies.onRemoved()
  }

  async #bootstrapOrJoin(run: LaunchSettings): Promise<EtcdMemberRecord> {
    const { log, lan, clock, signal } = this.#dependencies
    const decision = this.#options.fill
      ? this.#bootstrapAlone()
      : await awaitBootstrapDecision(this.#self, this.#options.store.bootstrapServers, this.#joining)
    if (decision.kind === 'bootstrap') {
      const { members, token } = decision
      const { creationRefusal } = this.#options
      if (creationRefusal) {
        // The other servers would otherwise keep waiting for this one, instead of reaching the same decision.
        await this.#peers.announce('bootstrapping', '', token)
        await sleep(clock, ANNOUNCEMENT_MS, signal)
        throw creationRefusal
      }
      log.info('bootstrapping etcd', { servers: members.map(({ name }) => name).join(',') })
      const record = { ...this.#owner, bootstrap: { members, token }, begun: false }
      this.#directory.write(record)
      await this.#peers.announce('bootstrapping', '', token)
      await this.#launch(run, members, token)
      return record
    }
    await rejectOldServers(lan, this.#options.config.datacenter)
    log.info('joining the existing etcd cluster', { endpoints: decision.clientUrls.join(',') })
    const record = { ...this.#owner, bootstrap: undefined, begun: false }
    const cluster = await joinEtcdCluster(this.#self, this.#joining)
    this.#directory.write(record)
    await this.#launch(run, cluster)
    return record
  }

  /**
   * Bootstraps etcd with only this member, because this server has the datacenter's data. The other servers join
   * afterwards.
   */
  #bootstrapAlone(): EtcdBootstrapDecision & { kind: 'bootstrap' } {
    const token = this.#dependencies.random.bytes(TOKEN_BYTES).toString('hex')
    return { kind: 'bootstrap', token, members: [this.#self] }
  }

  /** Resolves with true once the member is a responsive voter, or with false if it was removed. @throws ETCD_ENDS */
  async #ready(signal = this.#dependencies.signal): Promise<boolean> {
    const process = this.#process
    if (process === undefined) return false
    const clientUrl = this.#clientUrl
    const isOver = () => this.#state === 'removed'
    return becomeEtcdVoter({ ...this.#self, clientUrl, process, isRemoved: isOver }, { ...this.#joining, signal })
  }

  /**
   * Removes this server's member from the etcd cluster and deletes its data. Does nothing if the member is the last
   * voter, or if too few members would remain.
   */
  async leave(): Promise<void> {
    const { log } = this.#dependencies
    if (this.#state !== 'running') return
    try {
      const members = await this.#membership.list()
      const own = members.find(({ peerUrl }) => peerUrl === this.#self.peerUrl)
      if (own === undefined || members.every(({ id, learner }) => id === own.id || learner)) return
      this.#state = 'leaving'
      this.#membership.useEndpoints(this.members.endpoints.filter((url) => url !== this.#clientUrl))
      await this.#membership.remove(own.id)
    } catch (error) {
      this.#state = 'running'
      log.warn('failed to remove this server from etcd, so it remains a member', { error: errorMessageOf(error) })
      return
    }
    await this.#process?.stop({ destroy: true })
    this.#directory.forget()
  }

  /**
   * Renames the member's data directory after the member was removed from etcd, so that the next start joins as a new
   * member.
   */
  putAside(): void {
    this.#directory.putAside(this.#dependencies.clock.wallMs())
  }

  async stop(): Promise<void> {
    this.#upkeep.stop()
    this.members.stop()
    await this.#process?.stop()
    this.#membership.close()
  }
}
