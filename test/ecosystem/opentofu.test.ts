/**
 * What Terraform's Consul provider writes reads back unchanged, so the plan after an apply is empty.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { TestBed } from '../support/federation.ts'
import { startMesh } from '../support/peered-meshes.ts'
import { Datacenter, HTTPS_PORT, until } from './datacenter.ts'
import { isolatedTest } from './isolation.ts'
import { OpenTofu } from './opentofu.ts'
import { DATA_SOURCES, RESOURCES, UNSUPPORTED_TYPES } from './terraform-resources.ts'

const LISTS = [
  ...['acl/policies', 'acl/roles', 'acl/tokens', 'acl/auth-methods', 'acl/binding-rules'],
  ...['catalog/nodes', 'catalog/services', 'query', 'config/', 'kv/?keys', 'peerings'],
]

isolatedTest(import.meta.filename, "Terraform's Consul provider sees no drift", async (t) => {
  const dc = await Datacenter.start(t)
  const agent = await dc.startAgent('a')
  const bed = new TestBed()
  t.after(() => bed.stop())
  const peer = await startMesh(bed, 'dc2', 'front')
  const tofu = new OpenTofu(join(dc.mesh.dc.root, 'tofu'), {
    CONSUL_HTTP_ADDR: `https://127.0.0.1:${HTTPS_PORT}`,
    CONSUL_CACERT: dc.caFile,
    CONSUL_HTTP_TOKEN: await dc.tokenOf('opentofu'),
  })
  const stored = () => Promise.all(LISTS.map(async (path) => (await agent.request('GET', path)).text))
  const before = await stored()
  const converges = async (form: 'minimal' | 'full') => {
    await tofu.apply(form)
    assert.deepEqual(await tofu.drift(), {})
  }
  const destroy = async () => {
    await tofu.run('destroy', '-auto-approve')
    await until('nothing is left', async () => assert.deepEqual(await stored(), before))
  }

  await dc.step('the test covers every type of the provider', async () => {
    const { resources, dataSources } = await tofu.init({
      address: `http://127.0.0.1:${peer.datacenter.ports.http}`,
      token: peer.token,
    })
    const missing = (all: string[], tested: object) =>
      all.filter((type) => ![...UNSUPPORTED_TYPES, ...Object.keys(tested)].some((each) => each.split('.')[0] === type))
    assert.deepEqual([...missing(resources, RESOURCES), ...missing(dataSources, DATA_SOURCES)], [])
  })
  await dc.step('the minimal forms are created', () => converges('minimal'))
  await dc.step('they are updated to the full forms', () => converges('full'))
  await dc.step('the data sources read them', async () => assert.deepEqual(await tofu.wrongDataSources(), []))
  await dc.step('a change by hand is drift, and an apply undoes it', async () => {
    await agent.api('PUT', 'config', { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'other' }] })
    assert.deepEqual(Object.keys(await tofu.drift()), ['consul_config_entry.terminating'])
    await converges('full')
  })
  await dc.step('they are destroyed', destroy)
})
