/**
 * The faults of the fault test: how each is injected and repaired, and what must happen in between.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManualClock } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import type { Datacenter } from '../../support/datacenter.ts'
import type { Program } from '../../support/programs.ts'
import { Application } from './calls.ts'
import type { Causes } from './operator.ts'
import { DISK_SIZE, ETCD_QUOTA_BYTES, etcdHostOf, LAYOUT, type ProxyName, WAN, type World } from './world.ts'

const DAY_MS = 86_400_000
const SPARE_PORT = 9_999

type Repair = () => unknown

export interface Fault {
  /** Injects the fault, and returns its repair. */
  inject(world: World): Repair | Promise<Repair>
  /** Every command here must name the cause. `<server>` stands for the server of dc1 that has the fault. */
  readonly named?: Causes
  /** Calls and a new deny must work in spite of the fault. */
  readonly isTolerated?: true
}

function freeze(program: Program | undefined): Repair {
  assert.ok(program)
  process.kill(program.pid, 'SIGSTOP')
  return () => process.kill(program.pid, 'SIGCONT')
}

async function killAgents(world: World, ...agents: readonly Datacenter[]): Promise<Repair> {
  await Promise.all(agents.map(({ server }) => server?.stop('SIGKILL')))
  return () => world.startAgents(agents)
}

async function killProxy(world: World, name: ProxyName): Promise<Repair> {
  await world.proxy(name).program?.stop('SIGKILL')
  return () => world.startProxy(name)
}

/** Calls etcd's JSON API. */
async function etcd(path: string, body: object): Promise<{ readonly ok: boolean; readonly text: string }> {
  const response = await fetch(`http://127.0.0.1:2379/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  return { ok: response.ok, text: await response.text() }
}

/** Another user of the same etcd fills its quota. */
async function fillEtcd(): Promise<Repair> {
  const [key, value] = [btoa('ballast'), Buffer.alloc(1 << 20).toString('base64')]
  let last = { ok: true, text: '' }
  for (let left = (2 * ETCD_QUOTA_BYTES) >> 20; left > 0 && last.ok; left--) last = await etcd('kv/put', { key, value })
  assert.match(last.text, /database space exceeded/)
  return async () => {
    const { revision } = JSON.parse((await etcd('kv/deleterange', { key })).text).header
    await etcd('kv/compaction', { revision, physical: true })
    await etcd('maintenance/defragment', {})
    for (const alarm of JSON.parse((await etcd('maintenance/alarm', { action: 'GET' })).text).alarms ?? [])
      await etcd('maintenance/alarm', { ...alarm, action: 'DEACTIVATE' })
  }
}

/** Shrinks the disk of dc2's server first, because its content takes memory. */
function fillDisk({ secondaryFolder }: World): Repair {
  const disk = join(secondaryFolder, 'data')
  const resize = (size: string) => execFileSync('mount', ['-o', `remount,size=${size}`, disk])
  resize('64m')
  const { bavail, bsize } = statfsSync(disk)
  execFileSync('fallocate', ['--length', String(bavail * bsize), join(disk, 'ballast')])
  return () => {
    rmSync(join(disk, 'ballast'))
    resize(DISK_SIZE)
  }
}

/** Returns a clock from which a certificate of this many days has `leftMs` left now. */
const agedClock = (days: number, leftMs: number) => ({
  clock: new ManualClock(0, Date.now() + leftMs - days * DAY_MS),
})

/** Gives dc2's server another CA and a certificate from it. */
async function replaceCertificates(world: World, ca: PemCertAndKey, leftMs: number): Promise<Repair> {
  const commonName = 'server.dc2.consul'
  const names = { commonName, dnsNames: [commonName, `*.${commonName}`, 'localhost'], ipAddresses: ['127.0.0.1'] }
  const { certPem, keyPem } = createCertificate({ ca, ...names, days: 365 }, agedClock(365, leftMs))
  const files = ['ca.pem', 'cert.pem', 'key.pem'].map((name) => join(world.secondaryFolder, name))
  const install = async (contents: readonly string[]) => {
    for (const [at, file] of files.entries()) writeFileSync(file, contents[at] ?? '')
    const { code, output } = await world.hanse('dc2', ['reload'], 'local')
    assert.equal(code, 0, output)
  }
  const before = files.map((file) => readFileSync(file, 'utf8'))
  await install([ca.certPem, certPem, keyPem])
  return () => install(before)
}

const OLD_VERSION = { node: { user_agent_build_version: { version: { major_number: 1, minor_number: 27 } } } }

export const FAULTS: Readonly<Record<string, Fault>> = {
  'server-without-etcd': {
    async inject(world) {
      const host = etcdHostOf(world.avoid(await world.serverOfWeb()))
      return world.drop(`ip daddr ${host}`, `ip saddr ${host}`)
    },
    named: { 'status in dc1': /Server "<server>" .*\(SERVER_OUTDATED\)/ },
    isTolerated: true,
  },
  'etcd-down': {
    async inject({ etcd: { members } }) {
      await members[0]?.signal('SIGKILL')
      return () => members[0]?.start()
    },
    named: { 'status in dc1': /SERVER_OUTDATED|STORE_UNREACHABLE/ },
  },
  'etcd-quota': { inject: fillEtcd, named: { 'status in dc1': /etcd.*quota.*\(STORE_FULL\)/ } },
  'server-frozen': {
    inject: async (world) => freeze(world.avoid(await world.serverOfWeb()).server),
    named: { 'status in dc1': /<server>.*\(SERVER_FAILED\)/ },
    isTolerated: true,
  },
  'server-killed': {
    inject: async (world) => killAgents(world, world.avoid(await world.serverOfWeb())),
    named: { 'status in dc1': /<server>.*\(SERVER_FAILED\)/ },
    isTolerated: true,
  },
  'leader-killed': {
    inject: async (world) => killAgents(world, world.avoid(await world.leader())),
    isTolerated: true,
  },
  'primary-down': {
    inject: (world) => killAgents(world, ...world.servers),
    named: { 'status in dc2': /dc1: .*\(DATACENTER_SILENT\)/ },
  },
  'secondary-down': {
    inject: (world) => killAgents(world, world.secondary),
    named: { 'status in dc1': /dc2: .*\(DATACENTER_SILENT\)/ },
  },
  'disk-full': { inject: fillDisk, named: { 'status in dc2': /Server "s4": the disk .*\(DISK_FULL\)/ } },
  'agent-killed': {
    inject: (world) => killAgents(world, world.app),
    named: { 'troubleshoot api web': /cannot call web: .*of node app reports: Agent not live/ },
  },
  'agent-frozen': {
    inject: (world) => freeze(world.app.server),
    named: { 'troubleshoot api web': /cannot call web: .*of node app reports: Agent not live/ },
  },
  'envoy-killed': {
    inject: (world) => killProxy(world, 'api'),
    named: {
      'status in dc2': /api-sidecar-proxy.*\(PROXY_DISCONNECTED\)/,
      'troubleshoot api web': /cannot call web: no proxy is running for the sidecar "api-sidecar-proxy"/,
    },
  },
  'envoy-frozen': {
    inject: (world) => freeze(world.proxy('api').program),
    named: { 'status in dc2': /api-sidecar-proxy.*\(PROXY_(BEHIND|DISCONNECTED)\)/ },
  },
  'envoy-without-xds': {
    inject: ({ drop, app: { host, ports } }) =>
      drop(`ip daddr ${host} tcp dport ${ports.grpc}`, `ip saddr ${host} tcp sport ${ports.grpc}`),
    named: { 'status in dc1': /web-sidecar-proxy.*\(PROXY_(BEHIND|DISCONNECTED)\)/ },
  },
  'envoy-too-old': {
    async inject(world) {
      await world.startProxy('web', ['--config-yaml', JSON.stringify(OLD_VERSION)])
      return () => world.startProxy('web')
    },
    named: { 'status in dc1': /web-sidecar-proxy.*1\.27\.0.*\(PROXY_UNSUPPORTED\)/ },
  },
  'envoy-token-deleted': {
    async inject(world) {
      await world.write('DELETE', `/v1/acl/token/${world.proxy('web').token.AccessorID}`)
      return async () => {
        await world.replaceProxyToken('web')
        await world.startProxy('web')
      }
    },
    named: {
      'status in dc1': /web-sidecar-proxy.*(token|ACL not found).*\(PROXY_DISCONNECTED\)/,
      'troubleshoot web api': /"web-sidecar-proxy" of web is disconnected .*(token|ACL not found)/,
    },
  },
  'registration-token-deleted': {
    async inject(world) {
      await world.write('DELETE', `/v1/acl/token/${world.registrationTokens.get('web')?.AccessorID}`)
      return () => world.register('web')
    },
    isTolerated: true,
  },
  'listener-port-in-use': {
    async inject(world) {
      const other = new Application()
      await other.listen(SPARE_PORT)
      await world.register('web', [{ DestinationName: 'db', LocalBindPort: SPARE_PORT }])
      return () => Promise.all([world.register('web'), other.close()])
    },
    named: { 'status in dc1': /web-sidecar-proxy.*Address already in use.*\(PROXY_REJECTING\)/ },
  },
  'primary-gateway-killed': {
    inject: (world) => killProxy(world, 'gateway of dc1'),
    named: { 'status in dc1': /dc2: .*\(GATEWAY_(UNREACHABLE|MISSING)\)/ },
  },
  'secondary-gateway-killed': {
    inject: (world) => killProxy(world, 'gateway of dc2'),
    named: { 'status in dc1': /dc2: .*mesh gateway.*\((DATACENTER_SILENT|GATEWAY_\w+)\)/i },
  },
  'wan-cut': {
    inject: ({ drop }) => drop(...Object.values(WAN).flatMap((host) => [`ip daddr ${host}`, `ip saddr ${host}`])),
    named: {
      'status in dc1': /dc2: .*\((DATACENTER_SILENT|GATEWAY_UNREACHABLE)\)/,
      'status in dc2': /dc1: .*\((DATACENTER_SILENT|GATEWAY_UNREACHABLE)\)/,
    },
  },
  'wan-mtu': {
    inject({ drop }) {
      // At 1,400 bytes, open connections would last until their next large message.
      return drop(
        ...Object.values(WAN).flatMap((host) =>
          ['daddr', 'saddr'].map((side) => `ip ${side} ${host} ip length gt 400`),
        ),
      )
    },
    named: { 'status in dc1': /MTU/, 'status in dc2': /MTU/ },
  },
  'ca-expiring': {
    inject: (world) =>
      replaceCertificates(
        world,
        createCertificateAuthority({ days: 1_825 }, agedClock(1_825, 2 * DAY_MS)),
        300 * DAY_MS,
      ),
    named: { 'status in dc2': /ca_file.* expires .*\(CA_ENDS\)/ },
  },
  'certificate-expired': {
    inject: (world) =>
      replaceCertificates(world, createCertificateAuthority({ days: 1_825 }, agedClock(1_825, 999 * DAY_MS)), 10_000),
    named: { 'status in dc2': /cert_file.* expired .*\(CERTIFICATE_ENDS\)/ },
  },
  'application-down': {
    async inject({ applications: { web } }) {
      await web.close()
      return () => web.listen(LAYOUT.web.port)
    },
    named: { 'troubleshoot api web': /cannot call web: .*check "web responds".*refused/i },
  },
  'application-on-wrong-port': {
    async inject({ applications: { api } }) {
      await api.listen(SPARE_PORT)
      return () => api.listen(LAYOUT.api.port)
    },
    named: { 'troubleshoot web api': /cannot call api: .*cannot connect to its application/ },
  },
  'tls-on-http-port': {
    inject(world) {
      world.webSendsTls = true
      return () => {
        world.webSendsTls = false
      }
    },
    named: { 'troubleshoot web api': /cannot call api: .*web sends TLS or other non-HTTP bytes/ },
  },
  'intention-missing': {
    async inject(world) {
      await world.write('DELETE', '/v1/connect/intentions/exact?source=web&destination=api')
      return () => world.allow('web', 'api')
    },
    named: { 'troubleshoot web api': /cannot call api: .*intention/ },
  },
  'empty-subset': {
    async inject(world) {
      const Subsets = { v2: { Filter: 'Service.Meta.version == "2"' } }
      await world.write('PUT', '/v1/config', { Kind: 'service-resolver', Name: 'api', DefaultSubset: 'v2', Subsets })
      return () => world.write('DELETE', '/v1/config/service-resolver/api')
    },
    named: { 'troubleshoot web api': /cannot call api: no instance of api in dc2 matches subset "v2"/ },
  },
}
