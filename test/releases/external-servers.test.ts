/**
 * A Kubernetes cluster keeps its claim, pods and records when its external servers are upgraded and restored, and
 * rolled back to the previous release, whose servers this release's controller also accepts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HttpClient, KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { encodeGoJson, KubernetesCluster } from '#codec'
import { ControllerSettings, findRefusals } from '#kubernetes'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { aclSettings } from '../support/peered-meshes.ts'
import { HANSE } from '../support/programs.ts'
import { commandEnv } from '../support/tunnel-gateways.ts'
import { CLUSTER_RECORDS } from './mesh-data.ts'
import { defaultsOf, PREVIOUS_RELEASE, releasedProgram, SINCE_0_4 } from './released.ts'
import { TOKEN } from './server.ts'
import { missing } from './whole.ts'

const CLAIMS = KUBERNETES_CLUSTERS_RESOURCE.path
const CLAIM = KubernetesCluster.of({ Name: 'blue', UID: 'uid', Release: 'consul/consul', PodRanges: ['10.8.0.0/16'] })
const RIVAL = { ...CLAIM, UID: 'another-uid' }
/** The node's name and the meta keys are stored formats, so they do not come from this release's code. */
const POD = {
  Node: 'worker_blue-virtual',
  Address: '10.0.0.1',
  Service: {
    ...{ Kind: 'connect-proxy', Service: 'shop_api-sidecar-proxy', Address: '10.8.0.1', Port: 20_000 },
    Proxy: { DestinationServiceName: 'shop_api' },
    Meta: { 'pod-uid': 'uid-of-shop', 'hanse-content': '1' },
  },
}
const pathOf = (route: string) => `/v1/internal/${route}?cluster=${CLAIM.Name}`
const PATHS = [`${CLAIMS}?pods`, `/v1/catalog/node/${POD.Node}`, ...Object.keys(CLUSTER_RECORDS).map(pathOf)]
const CONTROLLER = ControllerSettings.fromJson(
  {
    ...{ datacenter: 'dc1', domain: 'consul', cluster: CLAIM.Name },
    acls: { manage: true },
  },
  '',
  { unknownKeys: 'refuse' },
)

const shown = async (client: HttpClient) =>
  new Map(await Promise.all(PATHS.map(async (path) => [path, await client.json('GET', path)] as const)))

/** Writes what a controller writes each time it starts. */
async function attach(client: HttpClient): Promise<void> {
  await client.expect('PUT', CLAIMS, { body: CLAIM })
  await client.expect('PUT', '/v1/catalog/register', { body: POD })
  for (const [route, body] of Object.entries(CLUSTER_RECORDS)) await client.expect('PUT', pathOf(route), { body })
}

for (const release of SINCE_0_4) {
  test(`a cluster's claim on servers of ${release} survives an upgrade and a restore${release === PREVIOUS_RELEASE ? ', and a rollback' : ''}`, async (context) => {
    const bed = new TestBed({ defaults: defaultsOf(release) })
    context.after(() => bed.stop())
    const settings = { acl: aclSettings(TOKEN) }
    const dc1 = await bed.make({ name: 'dc1', token: TOKEN, settings })
    const { client } = dc1
    const run = async (program: string) => {
      await dc1.server?.stop()
      dc1.startServer(program)
      await dc1.ready()
      await eventually('ACLs are ready', () => client.expect('GET', '/v1/acl/token/self'))
    }
    await run(releasedProgram(release))
    await attach(client)
    await eventually('the leader has published the export, and assigned its virtual IP', async () => {
      const { body } = await client.expect('GET', pathOf('multi-cluster-services'))
      return body.includes('"Shared":["shop/api"]') && body.includes('"240.')
    })
    const before = await shown(client)
    for (const [path, response] of before) assert.match(encodeGoJson(response), /shop/, path)
    const { body: snapshot } = await client.expect('GET', '/v1/snapshot')
    const isStillAttached = async () => {
      await eventually('all records are present', async () =>
        assert.deepEqual(missing(before, await shown(client)), []),
      )
      await assert.rejects(client.expect('PUT', CLAIMS, { body: RIVAL }), /held by another installation/)
      assert.deepEqual(await findRefusals(client, { settings: CONTROLLER, claim: CLAIM, network: undefined }), [])
      await attach(client)
    }
    const remove = async () => {
      const removal = await bed.programs.hanse(['operator', 'kubernetes', 'remove', CLAIM.Name], commandEnv(dc1, TOKEN))
      assert.equal(removal.code, 0, removal.output)
      await client.expect('PUT', CLAIMS, { body: RIVAL })
      await eventually('the records are gone', async () =>
        assert.doesNotMatch(encodeGoJson([...(await shown(client))]), /shop/),
      )
    }

    await run(HANSE)
    await isStillAttached()
    await remove()
    await client.expect('PUT', '/v1/snapshot', { body: snapshot })
    await isStillAttached()
    if (release !== PREVIOUS_RELEASE) return
    await run(releasedProgram(release))
    await isStillAttached()
    await remove()
  })
}
