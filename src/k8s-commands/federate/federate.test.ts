/**
 * Tests how install, federate and preflight treat an existing release, with fake helm and kubectl.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Clock, errorMessageOf, HANSE_VERSION, ManualClock, systemClock, systemRandom } from '#base'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { createCertificate, createCertificateAuthority } from '#codec'
import { renderFederationSecret } from '#federation'
import { INIT_CONTAINER_NAME, kubernetesError } from '#kubernetes'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { SWITCHES } from '../helm/switches.ts'
import { runPreflightChecks } from '../preflight/preflight.ts'
import { type FakeRequest, FakeTools, SERVER } from '../testing/fake-cluster.ts'
import { upgradeRelease } from '../upgrade/upgrade.ts'
import { federateClusters } from './federate.ts'
import type { Verifier } from './federate-verify.ts'
import { installClusters } from './install-clusters.ts'

const pem = (label: string) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`
const SECRET = renderFederationSecret({
  ...{
    caCert: pem('CERTIFICATE'),
    caKey: pem('EC PRIVATE KEY'),
    gossipEncryptionKey: btoa('k'.repeat(32)),
    replicationToken: 'token',
  },
  serverConfig: { primaryDatacenter: 'dc1', primaryGateways: ['192.0.2.1:443'] },
})
const INVITATION = 'hanse-invite-1.hush.sum'
const INVITED = { Datacenter: 'dc2', Status: 'active', JoinedBy: 'invitation' }
const OPEN = { name: 'consul', release: 'consul', datacenter: 'dc1', meshGateway: { service: 'mesh-gateway' } }
const PROTECTED = { ...OPEN, tls: { enabled: true }, acls: { manage: true }, gossip: { autoGenerate: true } }
const NAMESPACED = { ...PROTECTED, injection: { qualifiedNames: true } }

const configMap = (settings: object) => ({ metadata: {}, data: { 'controller.json': JSON.stringify(settings) } })

function manifests(settings: object, { servers }: Cluster): string {
  const spec = { replicas: servers, template: { spec: { containers: [] } }, volumeClaimTemplates: [] }
  const objects = [configMap(settings), { kind: 'StatefulSet', metadata: {}, spec }]
  return objects.map((each) => JSON.stringify(each)).join('\n---\n')
}

class Cluster extends FakeTools {
  readonly calls: { readonly args: readonly string[]; readonly input: string }[] = []
  /** The settings that the chart would render. */
  next: object = PROTECTED
  notes = ''
  listed = { chart: `hanse-${HANSE_VERSION}`, app_version: HANSE_VERSION, status: 'deployed' }
  servers = 1
  /** The version in the release's record. */
  recorded: string | undefined = HANSE_VERSION
  hasStatefulSet = true
  /** The settings of the installed release. */
  installed: object = NAMESPACED
  /** The settings in the release's ConfigMap. */
  running: object = PROTECTED
  /** The list of injected pods, as JSON. */
  pods = ''
  /** The members that this cluster's servers list, and the PersistentVolumeClaims that it has. */
  members: readonly object[] = []
  claims = ''
  /** The output of `follow-primary -dry-run`, and the arguments and input of the merges. */
  ownData = ''
  readonly merges: string[] = []
  /** The paths and bodies of the writes to the servers, and the manifests that were applied. */
  readonly commands: string[] = []
  readonly applied: string[] = []
  /** Output or error of `helm get values`. */
  readonly #values: string | Error

  constructor(values: string | Error = new Error('helm get: Error: release: not found')) {
    super({ context: 'stand-in', namespace: 'consul', signal: new AbortController().signal })
    this.#values = values
  }

  override async helm(args: readonly string[], { input = '' }: ToolRunOptions = {}): Promise<string> {
    this.calls.push({ args, input: String(input) })
    if (args[0] === 'version') return 'v3.19.0'
    if (args[0] === 'template') return manifests(this.next, this)
    if (args[0] === 'list' && args.includes('json')) return JSON.stringify([this.listed])
    if (args[0] === 'list') return this.#values instanceof Error ? '' : 'consul'
    if (args[0] === 'upgrade') return this.notes
    if (args[1] === 'manifest') return manifests(this.installed, this)
    if (this.#values instanceof Error) throw this.#values
    return this.#values
  }

  override async kubectl(args: readonly string[], { input = '' }: ToolRunOptions = {}): Promise<string> {
    if (args[0] === 'create' && args.includes('--dry-run=server')) return String(input)
    const [verb, what, name] = args
    if (what === 'pods' && args.join().includes('component=server')) return JSON.stringify({ items: [SERVER] })
    if (args.includes('-dry-run')) return this.ownData
    if (args.includes('-keep')) this.merges.push(`${args.join(' ')} ${input}`)
    if (verb === 'apply') this.applied.push(String(input))
    if (name?.endsWith('-acl-token')) return JSON.stringify({ data: { token: btoa('token') } })
    const standard = { name: 'disk', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } }
    const answers: Readonly<Record<string, string>> = {
      'config view': 'https://api.invalid',
      'auth can-i': 'yes',
      'get --raw': '{"major":"1","minor":"31"}',
      'get storageclass': JSON.stringify({ items: [{ metadata: standard }] }),
      'get configmaps': JSON.stringify({ items: [configMap(this.running)] }),
      'get configmap': name === 'consul-release' ? JSON.stringify({ data: { version: this.recorded } }) : '',
      'get statefulset': this.hasStatefulSet ? '{}' : '',
      'get secret': SECRET,
      'get pods': this.pods,
      'get persistentvolumeclaims': this.claims,
    }
    return answers[`${verb} ${what}`] ?? ''
  }

  protected override respond({ method, path, body, token }: FakeRequest): unknown {
    if (path === '/v1/catalog/services') return { consul: [], 'mesh-gateway': [] }
    if (method === 'GET') return { Members: this.members }
    assert.equal(token, 'acls' in this.running ? 'token' : '')
    this.commands.push(`${path} ${body}`)
    this.members = [{ ...INVITED, Datacenter: JSON.parse(body).Datacenter }]
    return { ...JSON.parse(body), Invitation: INVITATION }
  }

  /** Returns the values passed to the helm call that has the given argument. */
  given(word: string) {
    const call = this.calls.find(({ args }) => args.includes(word))
    return call && JSON.parse(call.input)
  }
}

const having = (values: object | null) => new Cluster(JSON.stringify(values))

/** Joins with the federation secret, unless `more` says otherwise. */
async function federated(
  primary: Cluster,
  secondary = new Cluster(),
  enableNamespaces = false,
  more = {},
  verify: Verifier = async () => [],
  clock: Clock = systemClock,
): Promise<string> {
  const lines: string[] = []
  const print = (line: string) => void lines.push(line)
  const side = (tools: Cluster, datacenter: string) => ({ tools, datacenter, valuesFiles: ['own.yaml'], set: ['a=b'] })
  await federateClusters(
    {
      primary: side(primary, 'dc1'),
      secondary: side(secondary, 'dc2'),
      release: 'consul',
      chart: 'chart',
      enableNamespaces,
      invite: false,
      ...more,
    },
    {
      clock,
      random: systemRandom,
      signal: primary.signal,
      print,
      warn: (line) => print(`stderr: ${line}`),
      verify,
    },
  )
  return lines.join('\n')
}

test("a release's values are the base for the check and the upgrade, and are passed only on standard input", async () => {
  const own = { ingressGateways: { enabled: true }, server: { extraConfig: 'hush' } }
  const connectInject = { default: true, k8sDenyNamespaces: ['no'], aclBindingRuleSelector: 'a==b' }
  const clusters = [having({ ...own, connectInject }), having({ ...own, connectInject })] as const
  assert.doesNotMatch(await federated(...clusters), /hush/)
  for (const cluster of clusters) {
    for (const word of ['template', '--dry-run=server', '--install']) {
      const values = cluster.given(word)
      assert.deepEqual(values.connectInject, connectInject)
      assert.deepEqual([values.ingressGateways.enabled, values.server.extraConfig], [true, 'hush'])
      assert.equal(values.global.federation.enabled, true)
    }
    const words = cluster.calls.map(({ args }) => args.join(' ')).join('\n')
    assert.match(words, /--install .* --values - --values own.yaml --set a=b$/m)
    assert.doesNotMatch(words, /hush/)
  }
})

test('global.name is set only for a new release, even if the existing release has no values', async () => {
  for (const [cluster, name] of [
    [new Cluster(), 'consul'],
    [having(null), undefined],
    [having({ global: { name: 'shore' } }), 'shore'],
  ] as const) {
    await federated(cluster)
    assert.equal(cluster.given('--install').global.name, name)
  }
})

test('an unusable certificate in server.serverCert stops the command before any server restarts', async () => {
  class WithoutSecrets extends Cluster {
    override async kubectl(args: readonly string[], options?: ToolRunOptions): Promise<string> {
      return args[1] === 'secret' ? '' : super.kubectl(args, options)
    }
  }
  const primary = new WithoutSecrets()
  primary.next = { ...PROTECTED, serverCert: { secretName: 'own', dnsNames: ['consul-server-0.server.dc1.consul'] } }
  await assert.rejects(federated(primary), /Secret "own" \(server\.serverCert\)/)
  assert.equal(primary.given('--install'), undefined)
})

test("a new secondary's server.serverCert is checked against the primary's CA, before it has the federation secret", async () => {
  const ca = createCertificateAuthority({})
  const holding = (secrets: Readonly<Record<string, Readonly<Record<string, string>>>>) =>
    new (class extends Cluster {
      override async kubectl(args: readonly string[], options?: ToolRunOptions): Promise<string> {
        if (args[1] !== 'secret' || args.includes('yaml') || args[2]?.endsWith('-token'))
          return super.kubectl(args, options)
        const data = Object.entries(secrets[args[2] ?? ''] ?? {}).map(([key, value]) => [key, btoa(value)])
        return data.length === 0 ? '' : JSON.stringify({ metadata: {}, data: Object.fromEntries(data) })
      }
    })()
  const run = (issuer: typeof ca) => {
    const { certPem, keyPem } = createCertificate({ ca: issuer, commonName: 'server', dnsNames: ['server.dc2.consul'] })
    const secondary = holding({ own: { 'tls.crt': certPem, 'tls.key': keyPem } })
    const tls = { enabled: true, caCert: { secretName: 'consul-federation', secretKey: 'caCert' } }
    secondary.next = { ...PROTECTED, tls, serverCert: { secretName: 'own', dnsNames: ['server.dc2.consul'] } }
    return federated(holding({ 'consul-ca-cert': { 'tls.crt': ca.certPem } }), secondary)
  }
  assert.match(await run(ca), /Federated/)
  await assert.rejects(run(createCertificateAuthority({})), /Secret "own" \(server\.serverCert\): (?!Secret)/)
})

test('a primary keeps its CA and gossip key, and gets no security feature that its secondaries lack', async () => {
  const key = { secretName: 'own', secretKey: 'key' }
  const alone = having({ global: { tls: { caCert: key, caKey: key }, gossipEncryption: key } })
  await federated(alone)
  const { tls, gossipEncryption } = alone.given('--install').global
  assert.deepEqual([tls, gossipEncryption], [{ caCert: key, caKey: key }, key])

  const open = having({ global: { federation: { enabled: true } } })
  await federated(open)
  const { global } = open.given('--install')
  assert.deepEqual([global.gossipEncryption, global.acls.manageSystemACLs], [undefined, undefined])
})

test('a secondary keeps its volumes, its URL and its own Secrets, however often it is federated', async () => {
  const key = { secretName: 'own', secretKey: 'key' }
  const volume = { type: 'configMap', name: 'more', load: true }
  const federation = { enabled: true, primaryDatacenter: 'dc1', k8sAuthMethodHost: 'https://inner.invalid' }
  const first = having({
    global: { datacenter: 'dc2', federation, tls: { caCert: key, caKey: key }, gossipEncryption: key },
    server: { extraVolumes: [volume] },
  })
  await federated(new Cluster(), first)
  const values = first.given('--install')
  assert.deepEqual(values.server.extraVolumes.slice(1), [volume])
  assert.equal(values.server.extraVolumes[0].name, 'consul-federation')
  assert.equal(values.global.federation.k8sAuthMethodHost, 'https://inner.invalid')
  assert.deepEqual([values.global.tls.caKey, values.global.gossipEncryption.secretName], [key, 'own'])
  const second = having(values)
  await federated(new Cluster(), second)
  assert.deepEqual(second.given('--install'), values)
})

test("a datacenter that becomes a secondary is warned that the primary's keys replace its own", async () => {
  const alone = having({ global: { tls: { enabled: true }, gossipEncryption: { autoGenerate: true } } })
  assert.match(await federated(new Cluster(), alone), /CA and gossip key are replaced by the primary's/)
  const key = { autoGenerate: false, secretName: 'consul-federation', secretKey: 'gossipEncryptionKey' }
  assert.deepEqual(alone.given('--install').global.gossipEncryption, key)
})

test("if a release's values cannot be read, nothing is installed and no value is printed", async () => {
  for (const answer of [new Error('secrets is forbidden'), new Error('context "x" not found'), '{"a": hush', '']) {
    const primary = new Cluster()
    await assert.rejects(federated(primary, new Cluster(answer)), (error) => {
      assert.match(errorMessageOf(error), /^Nothing was installed:\nstand-in: values of release "consul": /)
      assert.doesNotMatch(errorMessageOf(error), /hush/)
      return true
    })
    assert.equal(primary.given('--install'), undefined)
  }
})

test('preflight warns about features that an upgrade disables, and about ignored values', async () => {
  const tools = having({})
  tools.next = NAMESPACED
  const warnings = async () => {
    const options = { release: 'consul', chart: 'chart', valuesFiles: [] }
    const findings = await runPreflightChecks(options, { tools, clock: systemClock }, false)
    return findings.flatMap(({ level, text }) => (level === 'warning' ? [text] : [])).join('\n')
  }
  assert.equal(await warnings(), '')
  tools.next = { ...OPEN, name: 'other' }
  tools.notes = 'NOTES:\nThese values have no effect:\n  - acls: nothing reads it\n'
  assert.match(
    await warnings(),
    /disables ACLs.*disables TLS.*disables gossip encryption.*disables namespaces.*"other-server".*\nacls: nothing reads it$/s,
  )
  tools.installed = { ...PROTECTED, injection: { enabled: true } }
  tools.next = PROTECTED
  tools.pods = JSON.stringify({ items: [{ metadata: { namespace: 'shop', name: 'web-1' }, spec: { containers: [] } }] })
  assert.match(await warnings(), /^disables sidecar injection .*, but 1 pod has a sidecar: shop\/web-1$/m)
})

test('nothing is installed if only the secondary would encrypt gossip', async () => {
  const clusters = [new Cluster(), new Cluster()] as const
  clusters[0].next = { ...PROTECTED, gossip: {} }
  await assert.rejects(federated(...clusters), /only the secondary would have gossip encryption/)
  for (const cluster of clusters)
    assert.equal(
      cluster.calls.find(({ args }) => args.includes('--create-namespace')),
      undefined,
    )
})

test('namespaces are enabled on request, are never disabled, and are not enabled silently under flat pods', async () => {
  const enabled = (cluster: Cluster) => cluster.given('--install')?.global.enableConsulNamespaces
  const fresh = [new Cluster(), new Cluster()] as const
  await federated(...fresh, true)
  assert.deepEqual(fresh.map(enabled), [true, true])
  const again = [having(fresh[0].given('--install')), having(fresh[1].given('--install'))] as const
  await federated(...again)
  assert.deepEqual(again.map(enabled), [true, true])

  const flat = having({})
  flat.next = NAMESPACED
  flat.pods = JSON.stringify({ items: ['web', 'api'].map((name) => ({ metadata: { name } })) })
  await assert.rejects(federated(flat, new Cluster(), true), /2 injected pods have service names without a namespace/)
  assert.equal(
    flat.calls.some(({ args }) => args.includes('--create-namespace')),
    false,
  )
  const member = Object.assign(new Cluster(), { next: NAMESPACED })
  assert.match(await federated(flat, member), /^Warning: stand-in: namespaces: 2 injected pods/m)
})

test('with an invitation, the secondary gets nothing else from the primary', async () => {
  const [primary, secondary] = [new Cluster(), new Cluster()]
  await assert.rejects(federated(primary, secondary, false, { invite: true }), /both named "dc1"/)
  await assert.rejects(federated(primary, secondary, false, { configWrite: ['a'] }), /-config-write requires -invite/)
  assert.equal(primary.given('--install'), undefined)

  secondary.next = { ...PROTECTED, datacenter: 'dc2' }
  const output = await federated(primary, secondary, false, { invite: true, configWrite: ["it's; ", ''] })
  assert.deepEqual(primary.commands, [
    `/v1/federation/invitation {"Datacenter":"dc2","ConfigWritePrefixes":["it's; ",""]}`,
  ])
  assert.deepEqual(
    [...primary.tunnels, ...secondary.tunnels].map(({ isOpen }) => isOpen),
    [false, false],
  )
  assert.deepEqual(primary.given('--install').global.federation, { enabled: true })
  assert.deepEqual(
    secondary.applied.map((text) => JSON.parse(text).data),
    [{ invitation: btoa(INVITATION) }],
  )
  const { global } = secondary.given('--install')
  assert.deepEqual(global.federation.invitation, { secretName: 'consul-invitation', secretKey: 'invitation' })
  assert.deepEqual([global.tls, global.gossipEncryption], [{ enabled: true }, { autoGenerate: true }])
  assert.doesNotMatch(output + JSON.stringify(secondary.calls), /hush|k8sAuthMethodHost|replicationToken/)
})

test('an outbound-only secondary is invited by a primary that accepts tunnels, also in a rerun without the flag', async () => {
  const rerun = having({ global: { federation: { outboundOnly: true } } })
  for (const [secondary, flags] of [
    [new Cluster(), { outboundOnly: true }],
    [rerun, {}],
  ] as const) {
    const primary = new Cluster()
    secondary.next = { ...PROTECTED, datacenter: 'dc2', tunnelRole: 'outbound' }
    await assert.rejects(federated(primary, secondary, false, { ...flags, invite: false }), /pass -invite/)
    await assert.rejects(
      federated(primary, secondary, false, { ...flags, invite: undefined }),
      /would refuse the secondary's tunnels/,
    )
    primary.next = { ...PROTECTED, tunnelRole: 'accept' }
    await federated(primary, secondary, false, { ...flags, invite: undefined })
    assert.deepEqual(primary.commands, ['/v1/federation/invitation {"Datacenter":"dc2","OutboundOnly":true}'])
    assert.equal(primary.given('--install').meshGateway.acceptTunnels, true)
    assert.equal(secondary.given('--install').global.federation.outboundOnly, true)
  }
})

test('a timeout names -outbound-only only if the secondary reaches the primary, but not the reverse', async () => {
  const clock = new ManualClock()
  class CutOff extends Cluster {
    protected override async respond(): Promise<unknown> {
      await clock.advance(3_600_000)
      throw new Error('no path to datacenter')
    }
  }
  const timeout = (primary: Cluster, secondary: Cluster) => federated(primary, secondary, false, {}, undefined, clock)
  await assert.rejects(timeout(new CutOff(), new Cluster()), { code: 'STEP_TIMEOUT', hint: /with -outbound-only/ })
  await assert.rejects(timeout(new CutOff(), new CutOff()), { code: 'STEP_TIMEOUT', hint: /^run "hanse k8s status"/ })
})

test('a Helm value cannot silently override -outbound-only', async () => {
  const tools = new Cluster()
  const secondary = { tools, datacenter: 'dc2', valuesFiles: [], set: ['global.federation.outboundOnly=false'] }
  await assert.rejects(federated(new Cluster(), tools, false, { secondary, outboundOnly: true }), /contradicts/)
})

test('a secondary that has joined by invitation is not invited again, and never gets the federation secret', async () => {
  const [primary, secondary] = [
    new Cluster(),
    having({ global: { federation: { invitation: { secretName: 'own' } } } }),
  ]
  primary.members = [{ ...INVITED, ConfigWritePrefixes: ['shop_a', 'bank_'] }]
  secondary.claims = 'persistentvolumeclaim/data'
  secondary.next = { ...PROTECTED, datacenter: 'dc2' }
  assert.match(
    await federated(primary, secondary, false, { configWrite: ['shop_'] }),
    /has already joined.*\n.* begin with "shop_"\.\nRevoked .* begin with "bank_", which/,
  )
  assert.deepEqual(
    [primary.commands, secondary.applied],
    [['/v1/federation/grant {"Datacenter":"dc2","ConfigWritePrefixes":["shop_"]}'], []],
  )
  assert.equal(secondary.given('--install').global.federation.invitation.secretName, 'own')
})

test('an uninstalled secondary that joined with the secret is converted only on request', async () => {
  const [primary, secondary] = [new Cluster(), new Cluster()]
  primary.members = [{ ...INVITED, JoinedBy: 'secret' }]
  secondary.claims = 'persistentvolumeclaim/data'
  secondary.next = { ...PROTECTED, datacenter: 'dc2' }
  await assert.rejects(federated(primary, secondary, false, { invite: undefined }), /pass -invite=false/)
  assert.deepEqual([primary.commands, secondary.given('--install')], [[], undefined])
  assert.match(await federated(primary, secondary, false, { invite: true }), /Inviting "dc2"/)
})

test('an invited secondary’s own data is merged only with -keep-data, and with signatures', async () => {
  const [primary, secondary] = [new Cluster(), having({})]
  secondary.next = { ...PROTECTED, datacenter: 'dc2' }
  secondary.ownData = JSON.stringify({ Datacenter: 'dc2', Invited: true, ClusterID: 'c1' })
  const refusal = await federated(primary, secondary, false, { invite: true, keepData: 'other' }).catch(errorMessageOf)
  const [, keepData] = /-keep-data (\w{64})/.exec(refusal) ?? assert.fail(refusal)
  assert.equal(secondary.merges.length, 0)
  await federated(primary, secondary, false, { invite: true, keepData })
  assert.match(secondary.merges.join(), /recovery\.token -keep -approval-file=- c1 \{"Signer":"[\w-]{43}",.*"acl":/)
})

const WITHOUT_FLAGS = { invite: undefined, enableNamespaces: undefined }
const ONE_POD = JSON.stringify({
  items: [{ metadata: { namespace: 'shop', name: 'web-1' }, spec: { containers: [] } }],
})
const ALL_ON = [true, true, true, true]

const switchesIn = ({ global }: ReturnType<Cluster['given']>) => [
  global.tls?.enabled,
  global.acls?.manageSystemACLs,
  global.gossipEncryption?.autoGenerate,
  global.enableConsulNamespaces,
]

/** Federates two clusters whose chart renders these settings. @returns the installed values of each */
async function federatedValues(
  flags: object,
  primary = new Cluster(),
  secondary = new Cluster(),
  settings: object = NAMESPACED,
) {
  Object.assign(primary, { next: settings, running: settings, installed: settings })
  secondary.next = { ...settings, datacenter: 'dc2' }
  await federated(primary, secondary, false, { ...WITHOUT_FLAGS, ...flags })
  return [primary.given('--install'), secondary.given('--install')]
}

test('a new federation gets the four switches and an invitation, and a rerun changes nothing', async () => {
  const values = await federatedValues({})
  assert.deepEqual(values.map(switchesIn), [ALL_ON, ALL_ON])
  assert.doesNotMatch(JSON.stringify(values), /defaults/)
  assert.equal(values[1].global.federation.invitation.secretName, 'consul-invitation')
  assert.deepEqual(await federatedValues({}, having(values[0]), having(values[1])), values)
})

test("a new secondary gets its primary's switches, and the primary keeps its own", async () => {
  const federation = { enabled: true }
  for (const [global, settings, expected] of [
    [{ federation, defaults: '0.6' }, NAMESPACED, ALL_ON],
    [{ federation, tls: { enabled: true } }, { ...OPEN, tls: { enabled: true } }, [true, false, false, false]],
    [
      { tls: { enabled: true }, acls: { manageSystemACLs: true } },
      { ...PROTECTED, gossip: {} },
      [true, true, false, false],
    ],
  ] as const) {
    const values = await federatedValues({}, having({ global }), new Cluster(), settings)
    assert.deepEqual(values.map(switchesIn), [switchesIn({ global }), expected])
  }
})

test('an installed secondary gets no switch, and is rendered as an upgrade', async () => {
  const [primary, secondary] = [new Cluster(), having({ global: { tls: { enabled: true } } })]
  const [, values] = await federatedValues({}, primary, secondary)
  assert.deepEqual(switchesIn(values), [true, undefined, undefined, undefined])
  const isUpgrade = ({ calls }: Cluster) =>
    calls.find(({ args }) => args[0] === 'template')?.args.includes('--is-upgrade')
  assert.deepEqual([primary, secondary].map(isUpgrade), [false, true])
})

test('an installed release without TLS is refused with the flag that turns it on', async () => {
  class Refusing extends Cluster {
    override helm(args: readonly string[], options?: ToolRunOptions): Promise<string> {
      return args[0] === 'template' ? Promise.reject(new Error('refused by the chart')) : super.helm(args, options)
    }
  }
  await assert.rejects(federated(new Refusing('{}')), /has no TLS.*-primary-set global\.tls\.enabled=true/s)
  await assert.rejects(federated(new Cluster(), new Refusing('{}')), /-secondary-set global\.tls\.enabled=true/)
  await assert.rejects(federated(new Refusing('{"global":{"tls":{"enabled":true}}}')), /refused by the chart$/)
})

test('no gossip key is generated for a cluster that is given its own', async () => {
  for (const own of ['global.gossipEncryption.secretName=own', 'server.extraConfig={"encrypt": "a2V5"}']) {
    const [primary, secondary] = ['dc1', 'dc2'].map((datacenter) => ({
      tools: new Cluster(),
      datacenter,
      valuesFiles: [],
      set: [own],
    }))
    for (const values of await federatedValues({ primary, secondary }, primary?.tools, secondary?.tools))
      assert.deepEqual(switchesIn(values), [true, true, undefined, true])
    const alone = named('dc1')
    await installed([alone], {}, { set: [own] })
    assert.deepEqual(switchesIn(alone.given('--install')), [true, true, undefined, true])
  }
})

test('flags win over the defaults, and a secondary that joined with the secret stays so', async () => {
  const flags = { invite: false, enableNamespaces: false }
  const values = await federatedValues(flags, new Cluster(), new Cluster(), PROTECTED)
  assert.deepEqual(values.map(switchesIn), [
    [true, true, true, false],
    [true, true, false, false],
  ])
  assert.equal(values[1].global.gossipEncryption.secretName, 'consul-federation')
  assert.deepEqual(await federatedValues({}, having(values[0]), having(values[1]), PROTECTED), values)
})

test('a new secondary whose values load the federation secret gets that secret', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-values-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'values.yaml')
  writeFileSync(
    file,
    'server: { extraVolumes: [{ name: consul-federation, load: true, items: [{ key: serverConfigJSON }] }] }',
  )
  const tools = new Cluster()
  const secondary = { tools, datacenter: 'dc2', valuesFiles: [file], set: [] }
  const [, { global }] = await federatedValues({ secondary }, new Cluster(), tools)
  assert.deepEqual([global.federation.invitation, global.tls.caKey.secretName], [undefined, 'consul-federation'])
})

test('nothing is installed if the datacenters would differ in a switch', async () => {
  const primary = new Cluster()
  const open = Object.assign(having({}), { next: { ...PROTECTED, datacenter: 'dc2', acls: {} } })
  await assert.rejects(federated(primary, open, false, WITHOUT_FLAGS), /only the primary would have ACLs/)
  assert.equal(primary.given('--install'), undefined)
})

test('preflight lists what the shorthand enables, and rejects what would break pods, servers or a federation', async () => {
  const enabled = async (wanted: string, state: Partial<Cluster>, values: object = { own: 1 }) => {
    const tools = Object.assign(having(values), { installed: OPEN, next: NAMESPACED }, state)
    const options = { release: 'consul', chart: 'chart', valuesFiles: [], defaults: '0.6' }
    const findings = await runPreflightChecks(options, { tools, clock: systemClock }, false)
    assert.deepEqual(tools.given('global.defaults=0.6'), values)
    return findings.flatMap(({ level, text }) => (level === wanted && /^enables (\w+)/.exec(text)?.[1]) || []).join(' ')
  }
  assert.equal(await enabled('ok', {}), 'TLS ACLs gossip namespaces')
  assert.equal(await enabled('problem', { pods: ONE_POD }), 'TLS ACLs namespaces')
  assert.equal(await enabled('problem', { servers: 3 }), 'TLS gossip')
  const federation = { ...OPEN, tls: { enabled: true }, meshGateway: { enabled: true } }
  assert.equal(await enabled('problem', { installed: federation }), 'ACLs gossip namespaces')
  const global = { tls: { enabled: true }, acls: { manageSystemACLs: true }, enableConsulNamespaces: true }
  assert.equal(await enabled('problem', { pods: ONE_POD }, { global }), '')
  const prepared = { ...PROTECTED, injection: { qualifiedNames: true, nameMigration: 'prepare' } }
  assert.equal(await enabled('problem', { pods: ONE_POD, installed: PROTECTED, next: prepared }), '')
  assert.equal(await enabled('problem', { pods: ONE_POD, installed: prepared }), 'namespaces')
})

const podsInjectedBy = (...images: readonly string[]) =>
  JSON.stringify({
    items: images.map((image, index) => ({
      metadata: { namespace: 'shop', name: `web-${index}` },
      spec: { containers: [], initContainers: [{ name: INIT_CONTAINER_NAME, image }] },
    })),
  })

/** A release whose record has no version. */
function ofVersion(version: string, image = `hanse:${version}`): Cluster {
  const running = { ...PROTECTED, injection: { image } }
  const listed = { chart: `hanse-${version}`, app_version: version, status: 'deployed' }
  return Object.assign(having({}), { recorded: undefined, running, installed: running, listed })
}

/** @returns the output, or else the findings and the error */
async function upgraded(tools: Cluster, isDryRun = false): Promise<string> {
  const lines: string[] = []
  const print = (line: string) => void lines.push(line)
  const upgradeCheck = async () => [{ level: 'warning', text: 'can deny calls' } as const]
  await upgradeRelease(
    { tools, release: 'consul', chart: 'chart', valuesFiles: [], set: [], isDryRun, timeoutMs: 0, upgradeCheck },
    {
      ...{ clock: systemClock, random: systemRandom, signal: tools.signal, print },
      report: (findings) => {
        for (const { level, text, hint } of findings) if (level !== 'ok') print(`${level}: ${text} (${hint})`)
      },
    },
  ).catch((error: unknown) => print(errorMessageOf(error)))
  return lines.join('\n')
}

test('a release before 0.6.0 is refused with both remedies until its servers are deleted, and its pods are listed', async () => {
  for (const tools of [ofVersion('0.5.0'), ofVersion('0.5.0', 'hanse:own')]) {
    tools.pods = podsInjectedBy('hanse:0.4.0', 'hanse:0.6.0', 'hanse:own', 'hashicorp/consul-k8s-control-plane:0.49.0')
    const output = await upgraded(tools)
    assert.match(
      output,
      /^problem: cannot upgrade from Hanse 0\.5\.0.*to 0\.6\.0 first.*delete statefulset consul-server/m,
    )
    assert.match(output, /^warning: 1 pod has a sidecar of a release before 0\.6\.0.*: shop\/web-0 \(/m)
    await assert.rejects(installed([tools]), /cannot upgrade from Hanse 0\.5\.0/)
    assert.equal(tools.given('--install'), undefined)
    tools.hasStatefulSet = false
    assert.match(await upgraded(tools), /shop\/web-0.*Applied release/s)
  }
})

test('an upgrade from the previous release warns before it changes anything, and keeps the values', async () => {
  const tools = ofVersion('0.6.0')
  assert.match(await upgraded(tools, true), /can deny calls.*Nothing was changed/s)
  assert.equal(tools.given('--install'), undefined)
  assert.match(await upgraded(tools), /can deny calls.*Applying the chart/s)
  assert.deepEqual(tools.given('--install'), {})
  assert.ok(tools.calls.every(({ args }) => args[0] !== 'template' || args.includes('--is-upgrade')))
  assert.doesNotMatch(await upgraded(having({})), /can deny calls/)
})

test('without values, preflight turns on the switches only if there is no release', async () => {
  const checked = async (tools: Cluster) => {
    await runPreflightChecks(
      { release: 'consul', chart: 'chart', valuesFiles: [] },
      { tools, clock: systemClock },
      false,
    )
    return tools.calls.find(({ args }) => args[0] === 'template')?.input
  }
  const empty = Object.assign(new Cluster(), { running: { ...PROTECTED, release: 'other' } })
  assert.deepEqual(switchesIn(JSON.parse((await checked(empty)) ?? '')), [true, true, true, true])
  assert.equal(await checked(having({})), '{}')
  // This release runs, but Helm does not manage it.
  assert.equal(await checked(new Cluster()), '')
})

test('preflight warns of the changes to a release that Helm does not manage', async () => {
  const tools = Object.assign(new Cluster(), {
    recorded: undefined,
    running: { ...PROTECTED, injection: { image: 'hanse:0.6.0' } },
  })
  const upgradeCheck = async () => [{ level: 'warning', text: 'can deny calls' } as const]
  const options = { release: 'consul', chart: 'chart', valuesFiles: [], upgradeCheck }
  assert.match(
    JSON.stringify(await runPreflightChecks(options, { tools, clock: systemClock }, false)),
    /can deny calls/,
  )
})

test('a secondary whose values cannot be read at first is not taken for a new one', async (t) => {
  const [primary, secondary] = [having({}), having({})]
  t.mock.method(secondary, 'helm', () => Promise.reject(new Error('timed out')), { times: 1 })
  await assert.rejects(federatedValues({}, primary, secondary), /values of release .*timed out/)
  assert.equal(primary.given('--install'), undefined)
})

test('a secondary that names its primary in server.extraConfig is not converted', async () => {
  const global = { datacenter: 'dc2', federation: { enabled: true } }
  for (const [extraConfig, isInvited] of [
    ['{"primary_datacenter": "dc1"}', false],
    [{ primary_datacenter: 'dc1' }, false],
    [{ primary_datacenter: 'DC2' }, true],
  ] as const) {
    const [, values] = await federatedValues({}, new Cluster(), having({ global, server: { extraConfig } }))
    assert.equal('invitation' in values.global.federation, isInvited)
  }
})

test('preflight asks for cluster-wide permission to create a PriorityClass', async () => {
  class NamespaceAdministrator extends Cluster {
    override async helm(args: readonly string[], options?: ToolRunOptions): Promise<string> {
      const more = ['PriorityClass', 'MutatingWebhookConfiguration'].map(
        (kind) => `\n---\n{kind: ${kind}, metadata: {}}`,
      )
      return (await super.helm(args, options)) + (args[0] === 'template' ? more.join('') : '')
    }

    override async kubectl(args: readonly string[], options?: ToolRunOptions): Promise<string> {
      return args[1] === 'can-i' && args.includes('--all-namespaces') ? 'no' : await super.kubectl(args, options)
    }
  }
  const tools = Object.assign(new NamespaceAdministrator('{}'), { installed: OPEN, next: OPEN })
  const options = { release: 'consul', chart: 'chart', valuesFiles: [] }
  const findings = JSON.stringify(await runPreflightChecks(options, { tools, clock: systemClock }, false))
  assert.match(findings, /not allowed to create PriorityClass, MutatingWebhookConfiguration"/)
})

test('with transparent proxy, the clusters count as federated only if no check of verify fails', async () => {
  const run = (transparentProxy: boolean, verifier: Verifier, verify?: boolean) => {
    const next = { ...PROTECTED, injection: { transparentProxy } }
    const primary = Object.assign(having({}), { installed: next, next, running: next })
    const secondary = Object.assign(new Cluster(), { running: next, next: { ...next, datacenter: 'dc2' } })
    return federated(primary, secondary, false, { verify }, verifier)
  }
  const fails: Verifier = async () => [{ level: 'problem', what: 'split', text: '' }]
  const cannotRun = () => Promise.reject(kubernetesError('VERIFY_UNSUPPORTED', { reason: 'no injection' }))
  await assert.rejects(run(true, fails), { code: 'VERIFY_FAILED' })
  await assert.rejects(run(false, fails, true), { code: 'VERIFY_FAILED' })
  assert.doesNotMatch((await run(false, fails)) + (await run(true, fails, false)), /^8\./m)
  assert.match(await run(true, cannotRun), /^stderr: Warning: Cannot verify .*\nFederated/m)
  await assert.rejects(run(true, cannotRun, true), { code: 'VERIFY_UNSUPPORTED' })
})

test('a release with external servers is refused before anything changes', async () => {
  const [own, attached] = [new Cluster(), having({ externalServers: { enabled: true } })]
  await assert.rejects(federated(own, attached), { code: 'SERVERS_EXTERNAL', hint: /hanse federation invite/ })
  await assert.rejects(federated(attached, own), { code: 'SERVERS_EXTERNAL' })
  assert.deepEqual(
    [...own.calls, ...attached.calls].filter(({ args }) => args[0] !== 'get'),
    [],
  )
})

const RECOMMENDED = { ...NAMESPACED, customResources: true }
const ADOPTION = { allowAuditMode: true, allowPortExceptions: true }

/** A cluster with the context's name, whose chart renders that datacenter. */
const named = (context: string, values?: object, settings: object = RECOMMENDED) =>
  Object.assign(values ? having(values) : new Cluster(), {
    context,
    next: { ...settings, datacenter: context },
    running: { ...settings, datacenter: context },
  })

async function installed([first, ...further]: readonly [Cluster, ...Cluster[]], options = {}, ofEach = {}) {
  const lines: string[] = []
  const print = (line: string) => void lines.push(line)
  const cluster = (tools: Cluster) => ({ tools, valuesFiles: [], set: [], ...ofEach })
  const verify: Verifier = async (clusters) => {
    print(`verified ${clusters.map(({ name }) => name)}`)
    return []
  }
  await installClusters(
    [cluster(first), ...further.map(cluster)],
    { release: 'consul', chart: 'chart', verify: true, ...options },
    { clock: systemClock, random: systemRandom, signal: first.signal, print, warn: print, verify },
  )
  return lines.join('\n')
}

test('install gives one cluster the four switches and no gateways, and federates it later', async () => {
  const alone = named('east')
  const output = await installed([alone])
  assert.match(
    output,
    /^east: the new datacenter "east" gets TLS, ACLs, gossip encryption and namespaces, and allows audit mode .* and port exceptions/,
  )
  assert.match(output, /ProxyDefaults.*Configuring DNS.*verified east\nInstalled: east$/s)
  const values = alone.given('--install')
  assert.deepEqual([switchesIn(values), values.global.defaults, values.global.datacenter], [ALL_ON, undefined, 'east'])
  assert.deepEqual(
    [values.connectInject, values.meshGateway, values.global.federation],
    [ADOPTION, undefined, undefined],
  )

  const [primary, member] = [named('east', values), named('dc2')]
  assert.match(await installed([primary, member]), /all servers run with.*Inviting "dc2".*verified east,dc2/s)
  const global = { ...values.global, federation: { enabled: true } }
  assert.deepEqual(primary.given('--install'), { ...values, global, meshGateway: { enabled: true } })
  const together = [named('east'), named('dc2')] as const
  await installed(together)
  assert.deepEqual(
    together.map((each) => each.given('--install')),
    [primary, member].map((each) => each.given('--install')),
  )
})

test('install keeps the values of a release, and a new member follows the primary', async () => {
  const values = { global: { datacenter: 'dc1', defaults: '0.6' }, connectInject: { allowAuditMode: true } }
  const alone = named('dc1', values)
  await installed([alone])
  assert.deepEqual(alone.given('--install'), values)
  const member = named('dc2')
  assert.match(await installed([named('dc1', values), member]), /^dc2: .* follows the primary, and allows audit mode/m)
  const joined = member.given('--install')
  assert.deepEqual([switchesIn(joined), joined.connectInject], [ALL_ON, { allowAuditMode: true }])
})

test('install allows no audit mode if the values turn namespaces off', async () => {
  const flat = named('dc1', undefined, PROTECTED)
  const output = await installed([flat], {}, { set: ['global.enableConsulNamespaces=false'] })
  assert.match(output, /^dc1: the new datacenter "dc1" gets TLS, ACLs and gossip encryption$/m)
  assert.equal(flat.given('--install').connectInject, undefined)
})

test('a values file that leaves the switches blank changes none, but its values and flags win', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-values-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'values.yaml')
  const run = async (cluster: Cluster, text: string, set: readonly string[] = []) => {
    writeFileSync(file, text)
    const output = await installed([cluster], {}, { valuesFiles: [file], set })
    const { args = [] } = cluster.calls.find((call) => call.args.includes('--install')) ?? {}
    return { output, set: args.filter((_, index) => args[index - 1] === '--set') }
  }
  const copy = readFileSync(new URL('../../../charts/hanse/values.yaml', import.meta.url), 'utf8')
  const fresh = named('dc1')
  const { output, set } = await run(fresh, copy)
  assert.match(output, /gets TLS, ACLs, gossip encryption and namespaces/)
  assert.deepEqual(
    set,
    SWITCHES.map(({ path }) => `${path}=true`),
  )
  assert.deepEqual((await run(named('dc1', fresh.given('--install')), copy)).set, set)

  const own = `global: {tls: {enabled: auto}, acls: {manageSystemACLs: false}, enableConsulNamespaces: "",
    gossipEncryption: {autoGenerate: null, secretName: own}}`
  const mixed = await run(named('dc1'), own, ['global.tls.enabled=false'])
  assert.deepEqual(mixed.set, ['global.tls.enabled=true', 'global.tls.enabled=false'])
  assert.match(mixed.output, /gets gossip encryption and namespaces/)
})

test('install refuses a flag that would leave a new release without a switch by omission', async () => {
  for (const blank of ['global.tls.enabled=auto', 'global.tls.enabled=null', 'global.tls=null']) {
    const fresh = named('dc1')
    await assert.rejects(installed([fresh], {}, { set: [blank] }), /would turn off TLS/)
    assert.equal(fresh.given('--install'), undefined)
  }
  await installed([named('dc1')], {}, { set: ['global.tls.enabled=auto', 'global.defaults=0.6'] })
})

test("install replaces neither Consul's chart nor a later version, and takes no values from a pipe", async () => {
  const from = (chart: string, app_version: string) =>
    Object.assign(named('dc2', { global: { datacenter: 'dc2' } }), { listed: { chart, app_version } })
  const primary = named('dc1')
  await assert.rejects(installed([from('consul-1.9.0', '1.22.0')]), /chart "consul-1\.9\.0"\n.*migrate-from-consul/)
  await assert.rejects(installed([primary, from('hanse-99.0.0', '99.0.0')]), /dc2: .* would downgrade/)
  await assert.rejects(installed([primary], {}, { valuesFiles: ['/dev/stdin'] }), /not in a regular file/)
  assert.equal(primary.given('--install'), undefined)
})

test("federate does not replace Consul's chart", async () => {
  const consul = Object.assign(having({}), { listed: { chart: 'consul-1.9.0', app_version: '1.22.0' } })
  const primary = new Cluster()
  await assert.rejects(federated(primary, consul), /chart "consul-1\.9\.0"\n.*migrate-from-consul/)
  assert.equal(primary.given('--install'), undefined)
})

test('federate downgrades no release, and takes no values from a pipe', async () => {
  const from = (chart: string) => Object.assign(having({}), { listed: { chart, app_version: '99.0.0' } })
  const primary = new Cluster()
  const withValues = (file: string) => ({
    primary: { tools: primary, datacenter: 'dc1', valuesFiles: [file], set: [] },
  })
  await assert.rejects(federated(primary, from('hanse-99.0.0')), /has Hanse 99\.0\.0, and this command would downgrade/)
  await assert.rejects(federated(primary, new Cluster(), false, withValues('/dev/stdin')), /not in a regular file/)
  assert.equal(primary.given('--install'), undefined)
  assert.match(await federated(primary, from('platform-99.0.0'), false, withValues('/dev/null')), /Federated/)
})

test("install says that it upgrades an earlier version, and moves its pinned image's tag", async () => {
  const image = 'registry.example.com/hanse:0.6.0'
  const settings = { ...NAMESPACED, injection: { ...NAMESPACED.injection, image } }
  const earlier = named('dc1', { global: { image } }, settings)
  earlier.listed = { chart: 'hanse-0.6.0', app_version: '0.6.0', status: 'deployed' }
  assert.match(await installed([earlier]), /^dc1: .* is upgraded from Hanse 0\.6\.0 to /)
  const applied = earlier.calls.find(({ args }) => args.includes('--install'))
  assert.ok(applied?.args.includes(`global.image=registry.example.com/hanse:${HANSE_VERSION}`))
})

test("a later member takes the primary's images and pull secrets, and an installed one keeps its own", async () => {
  const [image, imagePullSecrets] = ['registry.example.com/hanse:0.6.0', [{ name: 'registry' }]]
  const global = { datacenter: 'dc1', image, imagePullSecrets }
  const settings = { ...NAMESPACED, injection: { ...NAMESPACED.injection, image } }
  const primary = named('dc1', { global, connectInject: { imagePullSecrets } }, settings)
  primary.listed = { chart: 'hanse-0.6.0', app_version: '0.6.0', status: 'deployed' }
  const [fresh, old] = [
    named('dc2', undefined, NAMESPACED),
    named('dc3', { global: { datacenter: 'dc3' } }, NAMESPACED),
  ]
  const output = await installed([primary, fresh])
  assert.match(output, /^dc2: it takes global\.image, .* from the primary\. Create the pull secrets/m)
  const values = fresh.given('--install')
  assert.deepEqual(
    [values.global.image, values.global.imagePullSecrets, values.connectInject.imagePullSecrets],
    [`registry.example.com/hanse:${HANSE_VERSION}`, imagePullSecrets, imagePullSecrets],
  )
  // Once for the plan, and once for the lock.
  assert.equal(primary.calls.filter(({ args }) => args[0] === 'list' && args.includes('json')).length, 2)
  assert.doesNotMatch(await installed([primary, old]), /it takes/)
  assert.equal(old.given('--install').global.image, undefined)
})

test('install checks all clusters before it changes one, and verifies them together', async () => {
  const clusters = () => [named('dc1'), named('dc2'), named('dc3')] as const
  assert.match(await installed(clusters()), /verified dc1,dc2,dc3\nFederated: dc1, dc2 and dc3$/)
  const unfit = clusters()
  Object.assign(unfit[2].next, { acls: {} })
  await assert.rejects(installed(unfit), /dc3: only the primary would have ACLs/)
  assert.equal(unfit[0].given('--install'), undefined)
})

test("install refuses a name or an order of contexts that would take a datacenter's place", async () => {
  const primary = { global: { datacenter: 'dc1', federation: { enabled: true } } }
  const member = { global: { datacenter: 'dc2', federation: { invitation: { secretName: 'own' } } } }
  const arn = 'arn:aws:eks:eu-west-1:1:cluster/shop'
  await assert.rejects(installed([named(arn)]), /cannot name a datacenter.*\n.*pass -datacenter/)
  assert.match(await installed([named(arn)], {}, { datacenter: 'shop' }), /Installed: shop$/)
  assert.match(await installed([named(arn, primary)]), /Installed: dc1$/)
  await assert.rejects(installed([named('dc1', primary)], {}, { datacenter: 'shop' }), /cannot be renamed/)
  await assert.rejects(installed([named('dc1'), named('dc1')]), /the same cluster as dc1/)
  await assert.rejects(installed([named('a', primary), named('dc1')]), /the datacenter in a is also named "dc1"/)
  await assert.rejects(installed([named('dc3'), named('dc1', primary)]), /installed as the primary/)
  await assert.rejects(installed([named('dc3'), named('dc2', member)]), /a secondary, but not of dc3/)
  await assert.rejects(installed([named('dc2', member), named('dc3')]), /dc2: it .* secondary/)
  const [hub, namesake] = [Object.assign(named('dc1', primary), { members: [INVITED] }), named('dc2')]
  await assert.rejects(installed([hub, namesake]), /already has a member named "dc2"/)
  assert.deepEqual([hub.commands, namesake.given('--install')], [[], undefined])
})

test('a member is invited again only if its servers report that they have never joined, and it does not respond', async () => {
  const rerun = async (status: object | Error, respondsAfter: number) => {
    let attempts = 0
    class Primary extends Cluster {
      protected override respond(request: FakeRequest): unknown {
        const isSilent = request.query['dc'] === 'dc2' && this.commands.length === 0 && attempts++ < respondsAfter
        return isSilent ? Promise.reject(new Error('no path to datacenter')) : super.respond(request)
      }
    }
    class Member extends Cluster {
      protected override respond(request: FakeRequest): unknown {
        if (request.path !== FEDERATION_STATUS_RESOURCE.path) return super.respond(request)
        return status instanceof Error ? Promise.reject(status) : status
      }
    }
    const primary = Object.assign(new Primary('{}'), { members: [INVITED] })
    const member = new Member(JSON.stringify({ global: { federation: { invitation: { secretName: 'own' } } } }))
    member.claims = 'persistentvolumeclaim/data'
    member.next = { ...PROTECTED, datacenter: 'dc2', invitation: { secretName: 'own' } }
    member.running = member.next
    const output = await federated(primary, member)
    return [/have lost their data/.test(output), primary.commands.length, member.applied.length]
  }
  const empty = { PrimaryDatacenter: 'pending-invitation', Problems: [{ Code: 'INVITATION_EXPIRED' }] }
  assert.deepEqual(await rerun(empty, 1), [true, 1, 1])
  assert.deepEqual(await rerun(empty, 0), [false, 0, 0])
  assert.deepEqual(await rerun({ ...empty, Problems: [] }, 1), [false, 0, 0])
  assert.deepEqual(await rerun(new Error('No cluster leader'), 1), [false, 0, 0])
})
