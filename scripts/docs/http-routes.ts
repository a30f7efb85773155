/**
 * Generates docs/reference/http-routes.md. The routes come from the HTTP server, the descriptions from
 * http-route-table.ts.
 */
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { createHttpApi } from '../../src/api/http-api.ts'
import { emptyAgent, twoDatacenters } from '../../src/api/testing/fixture.ts'
import { ROUTE_SECTIONS } from './http-route-table.ts'
import { code, findDocMismatches, page, type ReferencePage, table } from './reference.ts'

/** Converts a documented route to the prefix that the server registers: `GET /v1/kv/:key` becomes `GET /v1/kv/`. */
export const toServerRoute = (route: string): string => route.replace(/(?<=\/):.*|\?.*/, '')

/** Builds the HTTP API, without opening a port, and lists its routes. */
async function servedRoutes(): Promise<readonly string[]> {
  const datacenters = await twoDatacenters()
  try {
    const base = { clock: systemClock, random: seededRandom(1), log: silentLogger, metrics: new Metrics() }
    const server = createHttpApi({ ...base, endpoints: datacenters.dc1.endpoints, agent: emptyAgent(), ui: true })
    await server.close()
    return server.routes
  } finally {
    await datacenters.close()
  }
}

export async function routeReference(): Promise<ReferencePage> {
  const text = page('HTTP API routes', 'http-route-table.ts', [
    `Hanse serves [Consul's HTTP API](https://developer.hashicorp.com/consul/api-docs), which documents the parameters and bodies of these routes. Routes
under \`/v1/internal\` exist for the CLI, the web UI and the built-in proxies. Failures are listed in [Errors](errors.md).`,
    `**ACL** is the permission that the request's token needs when [ACLs](acls.md) are enabled. Send the token in the
\`X-Consul-Token\` header. A permission applies to the service, node, key or other object in the request. A list response omits the items that the
token may not read. \`intention:read\` is implied by \`service:read\` on the destination. To grant \`intention:write\`, set \`intentions = "write"\` in the
destination's service rule.`,
    `**Blocking** shows whether the route supports blocking queries:

- \`index\`: pass the previous response's \`X-Consul-Index\` header as \`?index=\`.
- \`hash\`: pass the previous response's \`X-Consul-ContentHash\` header as \`?hash=\`.

A blocking query returns when the result changes, or after \`?wait=\` (by default 5 minutes, at most 10).`,
    ...Object.entries(ROUTE_SECTIONS).flatMap(([title, routes]) => [
      `## ${title}`,
      table(
        ['Method', 'Path', 'Purpose', 'ACL', 'Blocking'],
        Object.entries(routes).map(([route, [purpose, permission, blocking]]) => {
          const [method = '', path = ''] = route.split(' ')
          const acl = permission.replaceAll(/\w+:\w+/g, code)
          return [method, code(path), purpose, acl, blocking === undefined ? 'no' : code(blocking)]
        }),
      ),
    ]),
  ])
  const documented = Object.values(ROUTE_SECTIONS).flatMap(Object.keys).map(toServerRoute)
  return { text, problems: findDocMismatches(await servedRoutes(), documented) }
}
