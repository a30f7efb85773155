/**
 * A cluster for `-context`: a real server with the controller's access roles, and a kubectl that forwards a port to it.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { ACCESS_ROLES, type AccessRole } from '#base'
import { HttpClient } from '#client'
import { accessAuthMethod, parseConfigMapSettings } from '#kubernetes'
import { reconcileAccessRoles } from '../../src/kubernetes/controller/acl/testing/roles-fixture.ts'
import { eventually } from './eventually.ts'
import { GLOBAL_MANAGEMENT } from './invited.ts'
import { tokenReviewer } from './pod-logins.ts'
import { testServers } from './servers.ts'

const RELEASE = { name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1' }
const CONFIG_MAP = {
  metadata: { name: 'consul' },
  data: { 'controller.json': JSON.stringify({ ...RELEASE, acls: { manage: true }, accessRoles: true }) },
}
const POD = { metadata: { name: 's1' }, status: { conditions: [{ type: 'Ready', status: 'True' }] } }

const forwarder = (address: string) => `
const net = require('net'), { hostname, port } = new URL('http://${address}')
const server = net.createServer((socket) => {
  console.log('Handling connection')
  require('stream').pipeline(socket, net.connect(port, hostname), socket, () => {})
}).listen(0, '127.0.0.1', () => console.log('Forwarding from 127.0.0.1:' + server.address().port))`

async function startServer(t: TestContext): Promise<string> {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: GLOBAL_MANAGEMENT } }
  const { agent } = await (await testServers(t, { bootstrap_expect: 1, acl })).start('s1')
  return agent.ports.http[0] ?? ''
}

/**
 * The context's name is the user's role. The user of `root` has no role but may read Secrets, and `nobody` may do neither.
 * kubectl is first in this process's PATH until the test ends.
 *
 * @param primary - the address of a running primary dc1, in place of a new server
 * @param lists - the objects of further resources, by their plural name
 */
export async function contextCluster(t: TestContext, primary?: string, lists: Record<string, object[]> = {}) {
  const address = primary ?? (await startServer(t))
  const root = new HttpClient({ address, token: GLOBAL_MANAGEMENT })
  t.after(() => root.close())
  await eventually('the token exists', () => root.expect('GET', '/v1/acl/token/self'))

  const settings = parseConfigMapSettings(CONFIG_MAP)
  if (!settings) throw new Error('the settings are invalid')
  const { method, issue } = await tokenReviewer(t)
  await reconcileAccessRoles(root, settings, {
    isPrimary: true,
    reviewer: { caPem: method.Config.CACert, jwt: method.Config.ServiceAccountJWT },
  })
  // The test's API server has another address, and its ServiceAccounts have no annotations.
  const methodPath = `/v1/acl/auth-method/${accessAuthMethod(settings)}`
  await root.expect('PUT', methodPath, {
    body: { ...Object(await root.json('GET', methodPath)), Config: method.Config },
  })
  for (const rule of (await root.json('GET', '/v1/acl/binding-rules')) as { ID: string; Selector: string }[]) {
    const body = { ...rule, Selector: rule.Selector.replace('consul:', 'consul-access-') }
    await root.expect('PUT', `/v1/acl/binding-rule/${rule.ID}`, { body })
  }
  const credential = (role: AccessRole) =>
    issue({ namespace: 'consul', name: '', uid: '', account: `consul-access-${role}` })

  const folder = mkdtempSync(join(tmpdir(), 'hanse-context-'))
  const print = (value: object) => `printf %s '${JSON.stringify(value)}'`
  writeFileSync(join(folder, 'forward.cjs'), forwarder(address))
  const script = `#!/bin/sh
echo "$*" >> '${folder}/calls'
case "$2 $5 $6 $7 $8" in
  *' get configmaps'*) ${print({ items: [CONFIG_MAP] })} ;;
  *' get pods'*component=server*) ${print({ items: [POD] })} ;;
  'root get secret'*) ${print({ data: { token: btoa(GLOBAL_MANAGEMENT) } })} ;;
  *' create --raw'*) grep -q "consul-access-$2" && ${print({ status: { allowed: true } })} || echo {} ;;
${ACCESS_ROLES.map((role) => `  '${role} create token consul-access-${role} '*) echo ${credential(role)} ;;`).join('\n')}
  *' port-forward'*) exec '${process.execPath}' '${folder}/forward.cjs' ;;
${Object.entries(lists)
  .map(([name, items]) => `  *' get '*${name}*) ${print({ items })} ;;\n`)
  .join('')}  *) echo 'Error from server (Forbidden): forbidden' >&2; exit 1 ;;
esac`
  writeFileSync(join(folder, 'kubectl'), script, { mode: 0o700 })
  const { PATH } = process.env
  process.env['PATH'] = `${folder}:${PATH}`
  t.after(() => {
    process.env['PATH'] = PATH
    rmSync(folder, { recursive: true })
  })
  return {
    address,
    folder,
    /** A client with the management token. */
    root,
    /** The arguments of kubectl's calls so far, one call on each line. */
    calls: () => readFileSync(join(folder, 'calls'), 'utf8'),
    /** The tokens of the users who are logged in. */
    async logins() {
      const tokens = await root.json('GET', '/v1/acl/tokens', { query: { authmethod: accessAuthMethod(settings) } })
      return tokens as { AccessorID: string; SecretID: string }[]
    },
  }
}
