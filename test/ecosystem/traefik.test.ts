/**
 * Traefik builds its routes from the catalog and from keys, and calls an Envoy sidecar with a certificate of the mesh.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { makeCa } from '../support/etcd-datacenter.ts'
import { call, Datacenter, GRPC_TLS_PORT, HTTPS_PORT, until } from './datacenter.ts'
import { isolatedTest } from './isolation.ts'

const ENTRY_POINT = '127.0.0.1:8080'

async function startTraefik(dc: Datacenter): Promise<void> {
  const [address, token, tls] = [`127.0.0.1:${HTTPS_PORT}`, await dc.tokenOf('traefik'), { ca: dc.caFile }]
  const file = dc.writeConfig('traefik.yaml', {
    global: { checkNewVersion: false, sendAnonymousUsage: false },
    entryPoints: { web: { address: ENTRY_POINT } },
    providers: {
      consulCatalog: {
        endpoint: { address, scheme: 'https', token, tls },
        connectAware: true,
        watch: true,
        exposedByDefault: false,
      },
      consul: { endpoints: [address], token, tls },
    },
  })
  dc.run('traefik', ['--configFile', file])
}

const ruleOf = (name: string) => `Path(\`/${name}\`)`
const tagsOf = (name: string) => ['traefik.enable=true', `traefik.http.routers.${name}.rule=${ruleOf(name)}`]
const isRouted = (name: string) =>
  until(`/${name} is routed`, async () => assert.equal(await call(`http://${ENTRY_POINT}/${name}`), 'hello'))
const isNotRouted = (name: string) =>
  until(`/${name} is not routed`, () => assert.rejects(call(`http://${ENTRY_POINT}/${name}`), /returned 404/))

isolatedTest(import.meta.filename, 'Traefik follows checks, keys and the mesh CA', async (t) => {
  const dc = await Datacenter.start(t)
  const { mesh } = dc
  const agent = await dc.startAgent('a')
  // Closing each connection makes every call to the sidecar a new handshake.
  const { port: Port } = await mesh.application(
    createServer((_, response) => response.setHeader('connection', 'close').end('hello')),
  )
  const Address = '127.0.0.1'
  const setKey = (key: string, value: string) => agent.api('PUT', `kv/traefik/http/${key}`, value)
  let keyRoute = ''
  const followsChanges = async () => {
    keyRoute = randomUUID()
    await setKey('routers/keys/rule', ruleOf(keyRoute))
    await agent.api('PUT', 'agent/check/fail/service:plain')
    await isRouted(keyRoute)
    await isNotRouted('plain')
    await agent.api('PUT', 'agent/check/pass/service:plain')
    await isRouted('plain')
    await isRouted('meshed')
  }

  await mesh.register(agent, { Name: 'plain', Address, Port, Tags: tagsOf('plain'), Check: { TTL: '1h' } })
  const Tags = [...tagsOf('meshed'), 'traefik.consulcatalog.connect=true']
  await mesh.register(agent, { Name: 'meshed', Address, Port, Tags, Connect: { SidecarService: {} } })
  await mesh.intention('traefik', 'meshed', 'allow')
  await setKey('services/keys/loadbalancer/servers/0/url', `http://${Address}:${Port}`)
  await setKey('routers/keys/service', 'keys')
  const grpc = ['-grpc-addr', `https://127.0.0.1:${GRPC_TLS_PORT}`, '-grpc-ca-file', dc.caFile]
  const envoy = await mesh.connectEnvoy(agent, await mesh.identity('meshed'), '-sidecar-for', 'meshed', ...grpc)

  await dc.step('Traefik finds its routes', async () => {
    await startTraefik(dc)
    await followsChanges()
  })
  await dc.disrupt(agent, followsChanges)

  await dc.step('a snapshot is restored', async () => {
    const snapshot = async (action: string) => {
      const { code, output } = await mesh.dc.programs.hanse(
        ['snapshot', action, join(mesh.dc.root, 'saved.snap')],
        agent.env,
      )
      assert.equal(code, 0, output)
    }
    await snapshot('save')
    await setKey('routers/keys/rule', ruleOf('later'))
    await isRouted('later')
    await snapshot('restore')
    await isRouted(keyRoute)
    await followsChanges()
  })

  await dc.step('the mesh CA changes', async () => {
    const leafOfEnvoy = async () => {
      const { certificates }: { certificates: { cert_chain: { serial_number: string }[] }[] } = JSON.parse(
        String((await envoy.request('GET', '/certs')).body),
      )
      // Envoy also lists the contexts that have only a CA, in no fixed order.
      return certificates.flatMap(({ cert_chain }) => cert_chain)[0]?.serial_number ?? assert.fail('Envoy has no leaf')
    }
    const leafOfTraefik = async () =>
      (await agent.api<{ SerialNumber: string }>('GET', 'agent/connect/ca/leaf/traefik')).SerialNumber
    const [ofEnvoy, ofTraefik] = [await leafOfEnvoy(), await leafOfTraefik()]
    await agent.api('PUT', 'connect/ca/configuration', { Provider: 'consul', Config: { PrivateKey: makeCa().keyPem } })
    await until(
      'the certificates are renewed',
      async () => (await leafOfEnvoy()) !== ofEnvoy && (await leafOfTraefik()) !== ofTraefik,
    )
    await followsChanges()
  })

  await dc.step('an intention denies Traefik', async () => {
    await mesh.intention('traefik', 'meshed', 'deny')
    await until('the call fails', () => assert.rejects(call(`http://${ENTRY_POINT}/meshed`), /returned 50[02]/))
  })
})
