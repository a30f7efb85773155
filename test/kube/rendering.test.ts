/**
 * Tests how the chart handles values that would lose data, widen access or be ignored. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'yaml'
import { loadConfig } from '#agent'
import { generateBackupKey } from '#backup'
import { merged, primaryValues, secondaryValues } from './installation.ts'
import { asRows, documentedPermissions, permissionsOf } from './permissions.ts'
import { CHART, type Rendered, render, renderUpgrade, withoutEffect } from './rendering.ts'

const serversOf = async (values: object, flags: readonly string[] = []) =>
  (await render(values, flags)).filter(({ kind }) => kind === 'StatefulSet')

test('an upgrade that changes the name prefix is rejected, with the value that keeps the servers', async () => {
  const servers = await serversOf({})
  const said = /from "consul-consul" to "shore": .* Set global\.name to "consul-consul"/
  await assert.rejects(renderUpgrade({ global: { name: 'shore' } }, servers), said)
  await assert.rejects(renderUpgrade({ fullnameOverride: 'shore' }, servers), said)
  await assert.rejects(renderUpgrade({}, await serversOf({ fullnameOverride: 'shore' })), /global\.name to "shore"/)
  await renderUpgrade({ fullnameOverride: 'shore', global: { name: 'consul-consul' } }, servers)
})

test('unrelated StatefulSets do not prevent an upgrade from recreating missing servers', async () => {
  const set = (name: string, labels?: Record<string, string>) => ({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, labels },
  })
  await renderUpgrade({}, [
    set('plain'),
    set('second-server', { app: 'consul', release: 'second', component: 'server' }),
  ])
})

type Tree = Readonly<Record<string, unknown>>

/** Values in which every known boolean is set to `empty`. */
function booleansAs(empty: unknown, known: Tree): Tree {
  const entries = Object.entries(known).flatMap(([key, takes]) => {
    if (takes === 'boolean') return [[key, empty]]
    return typeof takes === 'object' && !Array.isArray(takes) && key !== '*'
      ? [[key, booleansAs(empty, takes as Tree)]]
      : []
  })
  return Object.fromEntries(entries)
}

test('every boolean that is null has its default', async () => {
  const known: Tree = parse(readFileSync(new URL('known-values.json', CHART), 'utf8'))
  // Most booleans take effect only when one of these features is enabled.
  const features = ['--set=global.tls.enabled=true,meshGateway.enabled=true,connectInject.enabled=true']
  for (const flags of [['--set=global.tls.enabled=false'], features]) {
    const expected = await render({}, flags)
    assert.deepEqual(await render(booleansAs(null, known), flags), expected)
  }
  await assert.rejects(
    render({ global: { tls: { enabled: null } } }),
    /"global\.tls\.enabled" is empty: set it to true or false/,
  )
  assert.deepEqual(await render({ server: { enabled: null } }), await render({}))
})

test('an empty string neither disables a protection nor widens access', async () => {
  const values = (protects: unknown, opens: unknown) => ({
    global: { tls: { enabled: protects, enableAutoEncrypt: opens }, acls: { manageSystemACLs: protects } },
    server: { exposeGossipAndRPCPorts: opens },
    meshGateway: { enabled: true, hostNetwork: opens },
    connectInject: { enabled: protects, cni: { enabled: opens } },
  })
  assert.deepEqual(await render(values('', '')), await render(values(true, false)))
})

test('aclBindingRuleSelector has its default when null, and stays empty when it is an empty string', async () => {
  const selector = async (connectInject: object) => {
    const settings = (await render({ connectInject })).find(({ data }) => data?.['controller.json'])
    return JSON.parse(settings?.data?.['controller.json'] ?? '').acls.bindingRuleSelector
  }
  assert.equal(await selector({ aclBindingRuleSelector: null }), await selector({}))
  assert.equal(await selector({ aclBindingRuleSelector: '' }), '')
})

test('bootstrapExpect 1 is rejected only where several servers would each bootstrap alone', async () => {
  const values = { server: { bootstrapExpect: 1 } }
  const said = /server\.bootstrapExpect is 1 and server\.replicas is 3: .* Unset server\.bootstrapExpect/
  const running = async (replicas: number): Promise<readonly Rendered[]> =>
    (await serversOf({ server: { replicas } })).map((set) => ({ ...set, status: { readyReplicas: replicas } }))
  await assert.rejects(render(values), said)
  await assert.rejects(renderUpgrade(values, await running(1)), said)
  await renderUpgrade(values, await running(3))
  await assert.rejects(renderUpgrade({ server: { bootstrapExpect: 1, replicas: 5 } }, await running(3)), /is 1 and/)
  await assert.rejects(render({ server: { bootstrapExpect: 1, extraConfig: { store: { engine: 'etcd' } } } }), said)
  await render({ server: { bootstrapExpect: 1, replicas: 1 } })
  await render({ server: { bootstrapExpect: 2 } })
  await render({
    server: { bootstrapExpect: 1, extraConfig: { store: { etcd: { endpoints: ['http://etcd:2379'] } } } },
  })
})

test('the notes list exactly the overridden settings of server.extraConfig, with the overriding value', async () => {
  const global = { tls: { enabled: true }, acls: { manageSystemACLs: true }, gossipEncryption: { autoGenerate: true } }
  const lost = {
    data_dir: '/data',
    encrypt: 'secret',
    log_level: 'debug',
    ui_config: { enabled: false },
    verify_outgoing: false,
  }
  const taken = { acl: { default_policy: 'allow' }, datacenter: 'DC1', recursors: ['192.0.2.1'] }
  const settings = { ...lost, ...taken, ports: { dns: -1, https: 8501, serf_wan: 8402 } }
  for (const extraConfig of [settings, JSON.stringify(settings)]) {
    assert.deepEqual(await withoutEffect({ global, server: { extraConfig } }), [
      'data_dir in server.extraConfig: overridden by the chart',
      'encrypt in server.extraConfig: overridden by global.gossipEncryption',
      'log_level in server.extraConfig: overridden by global.logLevel',
      'ports.dns in server.extraConfig: overridden by the chart',
      'ui_config.enabled in server.extraConfig: overridden by ui.enabled',
      'verify_outgoing in server.extraConfig: overridden by global.tls.enabled',
    ])
  }
  assert.deepEqual(await withoutEffect({ server: { extraConfig: { encrypt: 'secret', verify_outgoing: false } } }), [])
  // The chart does not check config that is not a JSON object. The servers do, and report the position of the error.
  for (const extraConfig of ['log_level = "debug"', '', 'null', '[]']) {
    assert.deepEqual(await withoutEffect({ server: { extraConfig } }), [])
  }
})

test('the notes report a gossip secretKey without a secretName', async () => {
  const said = async (gossipEncryption: object) => String(await withoutEffect({ global: { gossipEncryption } }))
  assert.match(await said({ secretKey: 'key' }), /^global\.gossipEncryption\.secretKey: .* does not encrypt gossip$/)
  assert.match(await said({ secretKey: 'key', autoGenerate: true }), /the key comes from autoGenerate$/)
  assert.equal(await said({ secretKey: 'key', secretName: 'gossip' }), '')
})

test("a hostNetwork gateway's Envoy has hot restart disabled", async () => {
  const objects = await render({ meshGateway: { enabled: true, hostNetwork: true } })
  assert.match(JSON.stringify(objects), /"command":\["envoy",[^\]]*"--disable-hot-restart"/)
})

test("only a hostNetwork gateway's Envoy has its admin interface on a Unix socket", async () => {
  const sockets = async (hostNetwork: boolean) =>
    JSON.stringify(
      await render({ meshGateway: { enabled: true, hostNetwork }, ingressGateways: { enabled: true } }),
    ).match(/-admin-socket=[^"]*/g)
  assert.deepEqual(await sockets(true), ['-admin-socket=/tmp/envoy-admin.sock'])
  assert.equal(await sockets(false), null)
})

interface PodWebhook {
  readonly namespaceSelector: {
    readonly matchExpressions: readonly { readonly operator: string; readonly values?: readonly string[] }[]
  }
  readonly objectSelector?: object
  readonly matchConditions?: readonly { readonly name: string }[]
}

async function podWebhooks(values: object, version = '1.28.0'): Promise<readonly PodWebhook[]> {
  const objects = await render({ connectInject: { namespaceLabel: false, ...values } }, [`--kube-version=${version}`])
  const found = objects.find(({ kind }) => kind === 'MutatingWebhookConfiguration')
  return (found as Rendered & { readonly webhooks: readonly PodWebhook[] }).webhooks
}

test('pods of namespaces that cannot join the mesh are not sent to the webhook', async () => {
  const selected = async (values: object) =>
    (await podWebhooks(values, '1.25.0')).map(({ namespaceSelector }) =>
      ['kube-system', 'mesh', 'shop', 'storage'].filter((namespace) =>
        namespaceSelector.matchExpressions.every(
          ({ operator, values = [] }) => values.includes(namespace) === (operator !== 'NotIn'),
        ),
      ),
    )
  assert.deepEqual(await selected({ k8sDenyNamespaces: ['storage'] }), [['shop'], ['mesh'], ['mesh', 'shop']])
  assert.deepEqual(await selected({ k8sAllowNamespaces: ['shop', 'no name'] }), [['shop'], [], ['shop']])
  assert.deepEqual(await selected({ k8sAllowNamespaces: [] }), [[], [], []])
})

test('the namespace label selects webhooks of its own, unless a value disables it', async () => {
  assert.doesNotMatch(JSON.stringify(await podWebhooks({})), /"key":"consul.hashicorp.com\/connect-inject"/)
  const described = (await podWebhooks({ namespaceLabel: true })).map((webhook) => {
    const text = JSON.stringify(webhook)
    const label = /"key":"consul.hashicorp.com\/connect-inject","operator":"(\w+)"/.exec(text)?.[1]
    return `${label} ${/asks-for-it|does-not-opt-out/.exec(text)} ${text.includes('"key":"app"')}`
  })
  assert.deepEqual(described, [
    ...['NotIn asks-for-it false', 'NotIn asks-for-it true', 'undefined null false'],
    ...['In does-not-opt-out false', 'In does-not-opt-out true'],
  ])
})

test("on OpenShift the chart's pods name no user or group, and the webhook's port can be changed", async () => {
  const enabled = { enabled: true }
  const values = {
    connectInject: { enabled: true, apiGateway: enabled },
    meshGateway: enabled,
    ingressGateways: enabled,
  }
  const fixed = /(runAsUser|runAsGroup|fsGroup)\\*"?: ?\d/
  assert.match(JSON.stringify(await render(values)), fixed)
  const openShift = { ...values, global: { openshift: enabled }, controller: { webhookPort: 10_250 } }
  const elsewhere = JSON.stringify(await render(openShift))
  assert.match(elsewhere, fixed)
  assert.match(elsewhere, /openshift\\":false/)
  assert.match(elsewhere, /global\.openshift\.enabled: the cluster has no API/)
  const text = JSON.stringify(await render(openShift, ['--api-versions=security.openshift.io/v1']))
  assert.match(text, /openshift\\":true/)
  assert.doesNotMatch(text, fixed)
  assert.match(text, /-webhook-port=10250.*"containerPort":10250/)
  await assert.rejects(render({ controller: { webhookPort: 443 } }), /webhookPort is 443/)
})

test("with injection by default, pods that opt out and unannotated pods in the release's namespace skip the webhook", async () => {
  const [others, own] = await podWebhooks({ default: true })
  assert.equal(others?.matchConditions?.at(-1)?.name, 'does-not-opt-out')
  assert.equal(own?.matchConditions?.at(-1)?.name, 'asks-for-it')
  assert.deepEqual(own?.objectSelector, { matchExpressions: [{ key: 'app', operator: 'NotIn', values: ['consul'] }] })
})

test('with all features enabled, the chart grants exactly the documented permissions', async () => {
  const enabled = { enabled: true }
  const apiGateway = { ...enabled, allNamespaces: true, meshRoutes: true }
  const connectInject = {
    ...enabled,
    cni: enabled,
    apiGateway,
    multiClusterServices: enabled,
    zoneAwareRouting: enabled,
  }
  const global = { defaults: '0.6' }
  const vault = { ...enabled, consulServerRole: 'hanse', connectCA: { address: 'https://vault', rootPKIPath: 'pki' } }
  const objects = await render(
    primaryValues({
      global: { ...global, secretsBackend: { vault } },
      connectInject,
      ingressGateways: enabled,
      terminatingGateways: enabled,
    }),
  )
  const attached = await render({
    global: {
      ...global,
      name: 'consul',
      tls: { caCert: { secretName: 'CA' } },
      acls: { bootstrapToken: { secretName: 'TOKEN' } },
    },
    server: { enabled: false },
    externalServers: { hosts: ['192.0.2.1'], k8sAuthMethodHost: 'https://kubernetes.example' },
    syncCatalog: enabled,
  })
  const granted = [objects, attached].flatMap((each) => permissionsOf('mesh', each))
  assert.deepEqual(new Set(asRows(granted)), new Set(asRows(documentedPermissions().flat())))
})

test('each gateway gets a budget that lets a single replica go, and an image without bash only sleeps', async () => {
  const gateways = {
    ingressGateways: { enabled: true },
    terminatingGateways: { enabled: true },
    connectInject: { enabled: true, apiGateway: { enabled: true } },
  }
  const budgetsOf = (objects: readonly Rendered[]) =>
    objects.filter(({ kind, metadata }) => kind === 'PodDisruptionBudget' && metadata.name.endsWith('-gateway'))
  const objects = await render(primaryValues(gateways))
  assert.partialDeepStrictEqual(budgetsOf(objects), Array(3).fill({ spec: { maxUnavailable: 1 } }))
  assert.ok(objects.some(({ data }) => data?.['further.json']?.includes('"kind":"PodDisruptionBudget"')))
  assert.equal(JSON.stringify(objects).match(/drain_listeners\?graceful/g)?.length, 4)
  const plain = await render(
    primaryValues({
      ...gateways,
      global: { disruptionBudgets: false, imageEnvoy: 'envoyproxy/envoy:distroless-v1.40.2' },
    }),
  )
  assert.deepEqual(budgetsOf(plain), [])
  assert.doesNotMatch(JSON.stringify(plain), /drain_listeners/)
})

test('one value turns on backups, and the servers accept the settings for a volume, a bucket and the audit log', async () => {
  const { identity, recipient } = await generateBackupKey()
  const settingsOf = async (server: object) => {
    const files = (await render({ server })).find(({ metadata }) => metadata.name.endsWith('-server-config'))?.data
    const hcl = ['server.json', 'scheduled-backup-and-audit.json'].flatMap((name) => ['-hcl', files?.[name] ?? '{}'])
    return loadConfig({ args: [...hcl, '-bind', '127.0.0.1'] }).config
  }
  const recipients = [recipient]
  assert.equal((await settingsOf({})).backup, undefined)
  assert.equal((await settingsOf({ backup: { recipients } })).backup?.directory, '/consul/data/backups')
  const s3 = { bucketURL: 'https://backups.s3.example', prefix: 'hanse/', credentialsSecret: 's3' }
  const all = await settingsOf({
    backup: { recipients, interval: '1h0m0s', persistentVolumeClaim: 'backups', s3 },
    auditLog: { enabled: true },
  })
  assert.deepEqual(
    [all.backup?.directory, all.backup?.s3?.bucketUrl, all.auditLog?.file],
    ['/consul/backups', s3.bucketURL, '-'],
  )
  await assert.rejects(render({ server: { backup: { s3 } } }), /backups need server\.backup\.recipients/)
  const withRole = {
    backup: { recipients, s3: { bucketURL: s3.bucketURL } },
    serviceAccount: { annotations: 'eks.amazonaws.com/role-arn: backups' },
  }
  assert.equal((await settingsOf(withRole)).backup?.s3?.credentialsFile, '')
  assert.match(JSON.stringify(await render({ server: withRole })), /"eks.amazonaws.com\/role-arn":"backups"/)
  // The servers would not start with these.
  for (const [key, value] of [
    ['bucketURL', 's3://backups'],
    ['bucketURL', 'https://id:secret@backups.s3.example'],
    ['prefix', '/hanse/'],
  ] as const) {
    const backup = { recipients, s3: { ...s3, [key]: value } }
    await assert.rejects(render({ server: { backup } }), new RegExp(`server.backup.s3.${key} must be`))
  }
  await assert.rejects(
    render({ server: { backup: { recipients: [identity] } } }),
    (error) => /must list public keys/.test(String(error)) && !String(error).includes(identity),
  )
})

const invitation = { global: { federation: { invitation: { secretName: 'invited' } } } }
const serverConfigOf = (objects: readonly Rendered[], file: string) =>
  JSON.parse(objects.find(({ metadata }) => metadata.name.endsWith('-server-config'))?.data?.[file] ?? '')

test('one value makes a datacenter an invited secondary, which mounts nothing of the primary', async () => {
  const objects = await render(merged(invitation, { global: { datacenter: 'dc2', acls: { manageSystemACLs: true } } }))
  assert.deepEqual(serverConfigOf(objects, 'federation-config.json'), {
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    federation: { invitation_file: '/consul/secrets/invitation/invitation' },
  })
  const servers = JSON.stringify(objects.find(({ kind }) => kind === 'StatefulSet'))
  assert.deepEqual(
    [...servers.matchAll(/"secretName":"([^"]*)"/g)].map(([, name]) => name),
    ['consul-consul-ca-cert', 'consul-consul-server-cert', 'invited', 'consul-consul-local-management-acl-token'],
  )
  assert.ok(objects.some(({ kind, metadata }) => kind === 'Deployment' && metadata.name.endsWith('-mesh-gateway')))
  await assert.rejects(render(primaryValues(invitation)), /createFederationSecret is only valid in the primary/)
  await assert.rejects(render({ global: { federation: { invitation: { secretKey: 'a' } } } }), /requires secretName/)
})

test('a conversion restarts only the servers, the controller and the terminating gateways', async () => {
  const enabled = { enabled: true }
  const before = secondaryValues('dc2', 'https://api.invalid', {
    ingressGateways: enabled,
    terminatingGateways: enabled,
  })
  const workloads = async (values: object) =>
    (await render(values)).filter(({ kind }) => kind === 'Deployment' || kind === 'StatefulSet')
  const unchanged = new Set((await workloads(before)).map((each) => JSON.stringify(each)))
  const changed = (await workloads(merged(before, invitation))).filter((each) => !unchanged.has(JSON.stringify(each)))
  assert.deepEqual(changed.map(({ metadata }) => metadata.name).sort(), [
    'consul-controller',
    'consul-server',
    'consul-terminating-gateway',
  ])
  // The servers keep replicating until they have redeemed the invitation.
  assert.match(JSON.stringify(changed), /-value-file=acl\.tokens\.replication=/)
})

test('the Secrets of your own CAs are mounted as directories, so that a renewal reaches the servers', async () => {
  const global = { meshCA: { secretName: 'mesh' }, federation: { serverCA: { secretName: 'servers' } } }
  const objects = await render(primaryValues({ global }))
  const servers = JSON.stringify(objects.find(({ kind }) => kind === 'StatefulSet'))
  const { ca_key_file: meshKey } = serverConfigOf(objects, 'server.json').connect
  const { key_file: serverKey } = serverConfigOf(objects, 'federation-config.json').federation.server_ca
  for (const file of [meshKey, serverKey]) {
    assert.ok(servers.includes(`"mountPath":"${file.replace('/tls.key', '')}","readOnly":true}`), file)
  }
  await assert.rejects(render({ global }), /serverCA requires global\.federation\.enabled/)
})

test("the restrictions in values for Consul's chart are rendered", async () => {
  const ranges = { loadBalancerSourceRanges: ['10.11.0.0/16'] }
  const seccompProfile = { type: 'Localhost', localhostProfile: 'strict.json' }
  const seLinuxOptions = { level: 's0:c1' }
  const objects = await render({
    global: { name: 'consul', podSecurityContext: { seLinuxOptions } },
    ui: { service: { type: 'LoadBalancer', additionalSpec: 'loadBalancerSourceRanges: [10.11.0.0/16]' } },
    dns: { type: 'LoadBalancer', additionalSpec: ranges },
    connectInject: { enabled: false },
    server: {
      connect: false,
      auditLogs: { enabled: true },
      securityContext: { runAsUser: 100, seccompProfile },
      containerSecurityContext: { server: { seLinuxOptions, seccompProfile: { type: 'Unconfined' } } },
    },
  })
  const named = (name: string, kind: string) =>
    objects.find((each) => each.metadata.name === name && each.kind === kind)
  for (const name of ['consul-ui', 'consul-dns'])
    assert.partialDeepStrictEqual(named(name, 'Service'), { spec: ranges })
  const spec = {
    securityContext: { runAsUser: 1000, seccompProfile, seLinuxOptions },
    containers: [{ securityContext: { readOnlyRootFilesystem: true, seLinuxOptions } }],
  }
  assert.partialDeepStrictEqual(named('consul-server', 'StatefulSet'), { spec: { template: { spec } } })
  assert.doesNotMatch(JSON.stringify(objects), /Unconfined/)
  assert.match(named('notes', 'Notes')?.data?.['text'] ?? '', /server\.securityContext\.runAsUser: overridden/)
  const files = Object.values(named('consul-server-config', 'ConfigMap')?.data ?? {}).map((text) => JSON.parse(text))
  assert.partialDeepStrictEqual(Object.assign({}, ...files), {
    connect: { enabled: false },
    audit_log: { enabled: true },
  })

  const managedGatewayClass = { copyAnnotations: { service: { annotations: '- lb.test/internal' } } }
  const withGateways = await render({ connectInject: { apiGateway: { managedGatewayClass } } })
  const further = withGateways.flatMap(({ data }) => data?.['further.json'] ?? []).join()
  assert.deepEqual(JSON.parse(further).apiGateways.copiedAnnotations, ['lb.test/internal'])
})

test('a value without effect is rejected only if its loss widens access', async () => {
  const service = { loadBalancerSourceRanges: ['10.11.0.0/16'] }
  const values = (type: string, consulNamespace: string) => ({
    global: { tls: { enabled: true }, enableConsulNamespaces: true },
    connectInject: { enabled: true },
    server: {
      serverCert: { secretName: 'own' },
      connect: { enabled: true },
      securityContext: 'runAsUser: 100',
      containerSecurityContext: { server: null },
      auditLogs: null,
      exposeService: { enabled: true, additionalSpec: 'externalTrafficPolicy: Local' },
    },
    ui: { service: { type, ...service } },
    meshGateway: { enabled: false, service },
    ingressGateways: { enabled: true, gateways: [{ name: 'in', consulNamespace, service: { type, ...service } }] },
  })
  await assert.rejects(
    render(values('LoadBalancer', 'dmz')),
    /"ui\.service\.loadBalancerSourceRanges" is unknown.*"ingressGateways.*Ranges" is unknown.*consulNamespace/s,
  )
  assert.match(String(await withoutEffect(values('ClusterIP', 'default'))), /serverCert.*additionalSpec/)
})

test('audit mode reaches the controller only with namespaces', async () => {
  const connectInject = { allowAuditMode: true }
  const objects = await render({ global: { enableConsulNamespaces: true }, connectInject })
  assert.match(JSON.stringify(objects), /allowAuditMode\W+true/)
  await assert.rejects(render({ connectInject }), /require global\.enableConsulNamespaces/)
})

test('the routing scope reaches the controller', async () => {
  const renderScope = (routingScope: string) => render({ controller: { routingScope } })
  assert.match(JSON.stringify(await renderScope('cluster')), /routingScope\W+cluster/)
  await assert.rejects(renderScope('local'), /routingScope must be/)
})

test('virtual IPs have the IP families of the pods, unless IPv6 bypasses the sidecars', async () => {
  const familiesOf = async (values: object, podIps: string) => {
    const objects = JSON.parse(JSON.stringify(await render(values)))
    const [{ args, env }] = objects.find(({ kind }: Rendered) => kind === 'StatefulSet').spec.template.spec.containers
    const flags = args.filter((arg: string) => arg.includes('$(POD_IPS)'))
    assert.equal(JSON.stringify(env).includes('status.podIPs'), flags.length > 0)
    const { data } = objects.find(({ metadata }: Rendered) => metadata.name.endsWith('-server-config'))
    const { dns_config } = JSON.parse(data['defaults.json'] ?? '{}')
    const own = [
      ...(dns_config ? [`-hcl=dns_config { ipv6_virtual_ips = ${dns_config.ipv6_virtual_ips} }`] : []),
      ...flags.map((flag: string) => flag.replace('$(POD_IPS)', podIps)),
    ]
    return loadConfig({ args: ['-dev', ...own] }).config.virtualIpFamilies.WithIPv6Export
  }
  const bypassing = { connectInject: { transparentProxy: { defaultRedirectIPv6: false } } }
  assert.deepEqual(await familiesOf({}, 'fd00::5'), ['IPv6'])
  assert.deepEqual(await familiesOf({}, '10.0.0.5,fd00::5'), ['IPv4', 'IPv6'])
  assert.deepEqual(await familiesOf(bypassing, '10.0.0.5,fd00::5'), ['IPv4'])
})

test('dns.enableRedirection reaches the controller only with a DNS Service', async () => {
  const textOf = async (dns: object) => JSON.stringify(await render({ dns })).replaceAll('\\"', '')
  assert.match(await textOf({ enableRedirection: true }), /dnsRedirection:\{byDefault:true,domains:\[consul]/)
  for (const enableRedirection of ['-', 'any'])
    assert.match(await textOf({ enableRedirection }), /dnsRedirection:\{byDefault:false/)
  const text = await textOf({ enableRedirection: true, enabled: false })
  assert.match(text, /dns.enableRedirection: requires/)
  assert.doesNotMatch(text, /dnsRedirection:/)
})

test('an Envoy before 1.38 is replaced, with a warning', async () => {
  const warning = (version: string) => withoutEffect({ global: { imageEnvoy: `envoyproxy/envoy:${version}` } })
  assert.match(String(await warning('v1.37.1')), /requires Envoy 1\.38 or later, so envoy:v1\.\d+\.\d+ is used/)
  assert.deepEqual(await warning('v1.38.0'), [])
})

test('the notes warn that Envoy 1.41 discards the bytes before a TCP reset', async () => {
  const notes = async (global: object) =>
    (await render({ global })).find(({ kind }) => kind === 'Notes')!.data!['text']!
  assert.match(await notes({ imageEnvoy: 'envoyproxy/envoy:distroless-v1.41.0' }), /WARNING: .*Envoy 1\.41 discards/)
  assert.doesNotMatch(await notes({}), /TCP reset/)
})
