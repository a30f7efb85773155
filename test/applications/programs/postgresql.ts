/**
 * PostgreSQL with a synchronous replica in the other cluster. Outside the mesh, the clusters reach each other through
 * load balancers. Inside it, they move to mesh gateways, for which only a host name in a ConfigMap changes.
 */
import assert from 'node:assert/strict'
import { DATABASE_IMAGE } from '../../kube/images.ts'
import type { Application, Context } from '../application.ts'
import type { Program } from '../program.ts'

const OTHER = { dc1: 'dc2', dc2: 'dc1' } as const
/** The error without its prefix, which has the Service's ClusterIP. */
const withoutPassword = (host: string) =>
  `(PGPASSWORD= psql -w -h ${host} -Atc 'select current_user' 2>&1 || true) | sed 's/.*failed: //'`

const set = (app: Application, context: Context, data: Readonly<Record<string, string>>) =>
  app.kubectl(`patch configmap settings --patch '${JSON.stringify({ data })}'`, context)

async function useLoadBalancers(app: Application): Promise<void> {
  const address = "jsonpath='{.status.loadBalancer.ingress[0].ip}'"
  for (const context of app.contexts) {
    const wait = `wait service/postgresql-external --for ${address} --output ${address} --timeout=120s`
    await set(app, context, { PEER_HOST: await app.kubectl(wait, OTHER[context]) })
  }
}

async function useGateways(app: Application): Promise<void> {
  const patch = JSON.stringify([{ op: 'add', path: '/spec/sources/-', value: { name: 'postgresql', action: 'allow' } }])
  await app.everywhere(`patch serviceintentions postgresql --type json --patch '${patch}'`)
  for (const context of app.contexts) {
    await set(app, context, { PEER_HOST: `postgresql.virtual.${app.name}.ns.${OTHER[context]}.dc.consul` })
  }
  await app.kubectl('rollout restart statefulset/client')
  await app.kubectl('rollout restart statefulset/postgresql', 'dc2')
  await app.everywhere('delete portexceptions --all')
}

/** A mesh gateway accepts every connection, so the caller must know that the other cluster has no pod. */
async function untilPeerIsRefused(app: Application): Promise<void> {
  const host = await app.kubectl("get configmap settings --output jsonpath='{.data.PEER_HOST}'", 'dc2')
  if (!host.endsWith('.consul')) return
  await app.until('the other cluster is refused', async () =>
    assert.match(await app.exec(withoutPassword(host), 'postgresql-0', 'dc2'), /Connection refused/),
  )
}

/** Starts a pod whose init container waits for ports, and returns its first log lines. */
async function waitForPorts(app: Application): Promise<string> {
  await app.kubectl('delete pod waiter --ignore-not-found')
  await app.apply('waiter')
  let lines: string[] = []
  await app.until('the init container has tried the ports', async () => {
    lines = (await app.kubectl('logs waiter --container wait')).trim().split('\n')
    return lines.length >= 3 || lines.includes('down is open')
  })
  await app.kubectl('delete pod waiter --wait=false')
  return lines.slice(0, 3).join(', ')
}

/** The story's steps for PostgreSQL. */
export const program: Program = {
  image: DATABASE_IMAGE,
  contexts: ['dc1', 'dc2'],
  version: 'postgres --version',
  suggestions: ['client postgresql', 'client annotated', 'postgresql 5432'],
  members: {
    run: `pg_isready -q -h postgresql; pg_isready -q -h annotated
      /client/sql 'select distinct state, sync_state from pg_stat_replication'`,
    expected: /^streaming\|quorum$/,
  },
  queries: {
    "the client's address": { run: "psql -h postgresql -Atc 'select inet_client_addr()'", expected: /^client-0$/ },
    'a first host without pods': { run: "psql -h down,postgresql -Atc 'select current_user'", expected: /^postgres$/ },
    'no password': { run: withoutPassword('postgresql'), expected: /no password supplied/ },
    'no password, with connect-service-port': { run: withoutPassword('annotated'), expected: /no password supplied/ },
    'an init container that waits for ports': {
      run: waitForPorts,
      isSlow: true,
      expected: /^postgresql is open, down is closed, down is closed$/,
    },
  },
  async configure(app) {
    await app.apply('postgresql-cases')
    if (!(await app.kubectl("get configmap settings --output jsonpath='{.data.PEER_HOST}'")))
      await useLoadBalancers(app)
    await Promise.all([set(app, 'dc1', { ROLE: 'primary' }), set(app, 'dc2', { ROLE: 'replica' })])
    await app.everywhere('scale statefulset/postgresql --replicas 1')
  },
  async failOver(app) {
    await app.without('postgresql-0', async () => {
      await app.exec('pg_ctl promote', 'postgresql-0', 'dc2')
      await app.until('the client reaches its second host', async () =>
        assert.equal(await app.exec("/client/sql 'select pg_is_in_recovery()'"), 'f'),
      )
      await untilPeerIsRefused(app)
      // The former primary returns as a new replica.
      await set(app, 'dc1', { ROLE: 'replica' })
      await app.kubectl('delete persistentvolumeclaim data-postgresql-0')
    })
  },
  gateways: { enter: useGateways, leave: useLoadBalancers, strictCall: 'pg_isready -h annotated' },
}
