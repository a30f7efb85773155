/**
 * Tests the chart's values for client agents. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { merged, secondaryValues } from './installation.ts'
import { render } from './rendering.ts'
import { findOf, furtherSettings, type Manifest, podOf } from './workloads.ts'

const ON = { enabled: true }
const VALUES = { global: { name: 'consul', defaults: '0.6' }, client: ON }

const renderWith = (values: Record<string, unknown>, version = '1.34.0') =>
  render(merged(VALUES, values), [`--kube-version=${version}`]) as Promise<readonly Manifest[]>
const dataOf = (objects: readonly Manifest[], key: string) => objects.find(({ data }) => data?.[key])?.data?.[key] ?? ''
const agentOf = (objects: readonly Manifest[]) => podOf(objects, 'client').spec.containers[0]
const hostPorts = (objects: readonly Manifest[]) => JSON.stringify(agentOf(objects)).match(/(?<="hostPort":)\d+/g)
const secretsOf = (objects: readonly Manifest[]) =>
  JSON.stringify(podOf(objects, 'client')).match(/(?<="secretName":")[^"]+|(?<="key":")[^"]+/g)
const policyOf = (objects: readonly Manifest[], component: string) =>
  findOf(objects, component, /NetworkPolicy/)?.spec['ingress'] as readonly { ports?: object; from?: object }[]
const gossipSources = (objects: readonly Manifest[], component: string) =>
  policyOf(objects, component)
    .filter(({ ports = [] }) => JSON.stringify(ports).includes('8301'))
    .map(({ from }) => (from ? JSON.stringify(from).match(/(?<="component":")\w+/g) : 'any'))

test('agents run only for "true"', async () => {
  const [inherited, plain] = await Promise.all([
    renderWith({ client: { enabled: '-', grpc: 'invalid' } }),
    renderWith({ global: { defaults: null } }),
  ])
  assert.equal(findOf(inherited, 'client', /./), undefined)
  assert.deepEqual([hostPorts(plain), secretsOf(plain)], [['8502', '8500'], null])
  assert.equal(furtherSettings(plain).clientAgents, true)
  assert.match(dataOf(plain, 'objects'), /"DaemonSet","metadata":\{"name":"consul-client"/)
})

test("Consul's values reach the pods, and the others are reported", async () => {
  const pod = {
    nodeSelector: { pool: 'a' },
    tolerations: [{ operator: 'Exists' }],
    priorityClassName: 'high',
    dnsPolicy: 'ClusterFirst',
  }
  const client = {
    ...pod,
    ...{
      grpc: 'false',
      exposeGossipPorts: true,
      join: ['10.0.0.1'],
      logLevel: 'debug',
      image: 'hashicorp/consul:1.16',
    },
    nodeMeta: { zone: `\${ZONE}` },
    extraEnvironmentVars: { ZONE: 'a' },
    extraConfig: '{"leave_on_terminate": true, "node_name": "x", "ports": {"https": 443}}',
    extraVolumes: [{ type: 'configMap', name: 'more', load: true }],
    updateStrategy: 'type: OnDelete',
    securityContext: { runAsUser: 100 },
    containerSecurityContext: { client: { runAsUser: 100 } },
  }
  const objects = await renderWith({ global: { tls: { httpsOnly: false }, networkPolicy: ON }, client })
  assert.partialDeepStrictEqual(podOf(objects, 'client').spec, pod)
  assert.deepEqual(findOf(objects, 'client')?.spec['updateStrategy'], { type: 'OnDelete' })
  assert.deepEqual(hostPorts(objects), ['8500', '8501', '8301', '8301'])
  for (const flag of ['-advertise=$(HOST_IP)', '-node-meta=zone:$(ZONE)', '-config-dir=/consul/userconfig/more'])
    assert.ok(agentOf(objects).args?.includes(flag), flag)
  assert.partialDeepStrictEqual(JSON.parse(dataOf(objects, 'client.json')), {
    retry_join: ['10.0.0.1'],
    log_level: 'debug',
  })
  assert.deepEqual(gossipSources(objects, 'client'), ['any'])
  assert.deepEqual(dataOf(objects, 'ignored-values').match(/^[^:]+/gm), [
    'client.containerSecurityContext',
    'client.image',
    'node_name in client.extraConfig',
    'ports.https in client.extraConfig',
    'client.securityContext.runAsUser',
  ])
})

test('invalid values are refused', async () => {
  const client = { dataDirectoryHostPath: '/', extraConfig: 'a = 1', extraVolumes: ['a'] }
  const refused = (values: Record<string, unknown>, texts: readonly string[]) =>
    assert.rejects(renderWith(values), ({ message }: Error) => {
      for (const text of texts) assert.ok(message.includes(text), `${text} in ${message}`)
      return true
    })
  await Promise.all([
    refused({ client }, ['client.dataDirectoryHostPath', 'client.extraConfig', 'client.extraVolumes[0]']),
    refused({ client: { hostNetwrk: true, grpc: 'some' } }, ['"client.hostNetwork"?', 'client.grpc is "some"']),
    refused({ client: { dataDirectoryHostPath: '/var/lib/' } }, ['a directory that only the agent uses']),
  ])
})

test("the agents leave the host's gossip port to the servers", async () => {
  const client = { hostNetwork: true, exposeGossipPorts: true }
  const objects = await renderWith({ client, server: { exposeGossipAndRPCPorts: true } })
  assert.deepEqual([hostPorts(objects), podOf(objects, 'client').spec['hostNetwork']], [['8502', '8501'], undefined])
  assert.match(dataOf(objects, 'ignored-values'), /^client.hostNetwork: .*8301.*\nclient.exposeGossipPorts: /)
})

test('the agents get the gossip key of server.extraConfig, unless they have their own', async () => {
  const keyWith = async (client: object) => {
    const objects = await renderWith({ server: { extraConfig: '{"encrypt": "a/b="}' }, client })
    return JSON.parse(findOf(objects, 'client', /ConfigMap/)?.data?.['extra-from-values.json'] ?? '').encrypt
  }
  assert.deepEqual([await keyWith({}), await keyWith({ extraConfig: { encrypt: 'own' } })], ['a/b=', 'own'])
})

test("in a secondary, the agents get certificates from the servers and none of the federation secret's other keys", async () => {
  const values = secondaryValues('dc2', 'https://dc2.example', { global: { networkPolicy: ON } })
  const objects = await renderWith(values, '1.29.0')
  assert.deepEqual(secretsOf(objects), ['consul-federation', 'caCert', 'consul-federation', 'gossipEncryptionKey'])
  assert.equal(JSON.parse(dataOf(objects, 'tls-config.json')).auto_encrypt.allow_tls, true)
  assert.deepEqual(gossipSources(objects, 'client'), [['server', 'client']])
  assert.deepEqual(gossipSources(objects, 'server'), [['client']])
  assert.equal(findOf(objects, 'client', /ServiceAccount/)?.metadata.annotations?.['hanse/login-reads-node'], 'true')
  assert.match(JSON.stringify(findOf(objects, 'client', /RoleBinding/)), /"ServiceAccount","name":"consul-auth-method"/)
})

test('with external servers, only the agents get the gossip key, and they log in as their cluster', async () => {
  const objects = await renderWith({
    global: {
      tls: { enableAutoEncrypt: true, caCert: { secretName: 'ca' } },
      acls: { bootstrapToken: { secretName: 'token' } },
      gossipEncryption: { secretName: 'gossip', secretKey: 'lan' },
    },
    server: { enabled: false },
    externalServers: {
      ...ON,
      clusterName: 'east',
      hosts: ['a.example'],
      httpsPort: 443,
      k8sAuthMethodHost: 'https://k',
    },
  })
  assert.deepEqual(secretsOf(objects), ['ca', 'tls.crt', 'gossip', 'lan'])
  assert.equal(JSON.parse(dataOf(objects, 'controller.json')).gossip.key.secretName, '')
  assert.partialDeepStrictEqual(agentOf(objects).args, [
    '-method=consul-k8s-component-auth-method_east',
    '-http-addr=https://consul-server.mesh.svc:443',
    '-tls-server-name=server.dc1.consul',
  ])
  assert.equal(dataOf(objects, 'ignored-values'), '')
})
