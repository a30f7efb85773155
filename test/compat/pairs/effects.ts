/**
 * Checks in the running federation that each value of a row is in effect. The type demands a check for every column.
 */
import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { nonNullList } from '#client'
import { CheckServiceNode, string } from '#codec'
import { memberOf } from '../../support/invited.ts'
import type { Edge } from './edge.ts'
import { assertCompanyCas } from './keys.ts'
import type { Site } from './site.ts'
import type { Row } from './table.ts'
import { type Caller, SERVICES } from './workloads.ts'
import type { World } from './world.ts'

type Check = (world: World, site: Site, callers: readonly Caller[]) => Promise<void>

/** Returns a datacenter's gateway and sidecars from its catalog. */
function proxiesOf({ row }: World, { server }: Site) {
  const paths = ['service/mesh-gateway', ...Object.values(SERVICES[row.names]).map((name) => `connect/${name}`)]
  return Promise.all(
    paths.map(async (path) => {
      const [found] = await server.client.get({
        path: `/v1/health/${path}?passing`,
        kind: nonNullList(CheckServiceNode),
      })
      return found ?? assert.fail(`${path} has no healthy instance`)
    }),
  )
}

type RequestColumn = 'jwt' | 'limits' | 'slowStart' | 'externalAuth'

/** More than either limit's burst. */
const FLOOD = 12

export const REQUEST_EFFECTS: Readonly<Record<RequestColumn, (edge: Edge, isOn: boolean) => Promise<void>>> = {
  async jwt(edge, isOn) {
    for (const path of ['/token/gateway', '/token/sidecar']) {
      assert.equal(await edge.statusOf(path), isOn ? 401 : 200, path)
      assert.equal(await edge.statusOf(path, await edge.tokenOf('staff')), isOn ? 403 : 200, path)
      assert.equal(await edge.statusOf(path, await edge.tokenOf('admin')), 200, path)
    }
  },
  async limits(edge, isOn) {
    for (const path of ['/limit/gateway', '/limit/sidecar']) {
      const statuses = await Promise.all(Array.from({ length: FLOOD }, () => edge.statusOf(path)))
      assert.deepEqual([...new Set(statuses)].sort(), isOn ? [200, 429] : [200], path)
    }
  },
  async slowStart(edge, isOn) {
    assert.equal(await edge.statusOf('/'), 200)
    assert.equal((await edge.clusters()).includes('slow_start_window'), isOn)
  },
  async externalAuth(edge, isOn) {
    assert.equal(await edge.statusOf('/login'), isOn ? 401 : 200)
    assert.equal(await edge.statusOf('/login', await edge.tokenOf('staff')), 200)
  },
}

export const EFFECTS: Readonly<Record<Exclude<keyof Row, RequestColumn>, Check>> = {
  ca: (world, _, callers) => assertCompanyCas(world, callers, world.row.ca === 'company'),
  async member({ row, primary }, site) {
    const { Tunnel } = await site.server.statusOf(site === primary ? 'dc2' : 'dc1')
    assert.equal((Tunnel?.Streams ?? 0) > 0, row.member === 'outbound-only', `tunnel: ${JSON.stringify(Tunnel)}`)
  },
  async join({ row }, { server }) {
    assert.equal((await memberOf(server, 'dc2')).JoinedBy, row.join)
  },
  async servers({ row }, { server }) {
    assert.equal((await server.client.get({ path: '/v1/status/peers', kind: nonNullList(string) })).length, row.servers)
  },
  async agents(world, site) {
    const servers = await site.server.wanMembers()
    for (const { Node } of await proxiesOf(world, site))
      assert.equal(servers.has(`${Node?.Node}.${site.name}`) ? 'none' : 'clients', world.row.agents)
  },
  async ip(world, site) {
    for (const { Node, Service } of await proxiesOf(world, site))
      for (const address of [Node?.Address, Service?.Address]) assert.equal(`IPv${isIP(address ?? '')}`, world.row.ip)
  },
  async names({ row }, { server }) {
    const intentions = (await server.client.json('GET', '/v1/connect/intentions', {
      query: { filter: 'DestinationName not contains "api"' },
    })) as { SourceName: string }[]
    const expected = row.names === 'namespaces'
    assert.deepEqual(
      intentions.map(({ SourceName }) => SourceName.endsWith('_*')),
      [expected, expected],
    )
  },
}
