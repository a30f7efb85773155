/**
 * Follows the egress guide with an unchanged application, which calls two PostgreSQL servers and two HTTPS hosts on
 * machines outside the cluster.
 */
import assert from 'node:assert/strict'
import { chmodSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { SHORTHAND } from '#base'
import { createCertificate } from '#codec'
import { newCa } from '../support/datacenter.ts'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { DATABASE_IMAGE } from './images.ts'
import { Installation } from './installation.ts'
import { Machine } from './machine.ts'
import { Namespace } from './unchanged-applications.ts'

const guide = new Page('docs/guides/egress.md')
const inShop = { change: (command: string) => command.replace('namespace hello', 'namespace shop') }
const TRAFFIC = 'hanse traffic -context dc1 -egress'
const at = (last: number) => `172.30.0.${last}`
const [DB1, DB2, WEB] = [at(91), at(92), at(93)]
const [DB1_MOVED, WEB_B, WEB_OTHER] = [at(81), at(82), at(83)]
const zone = {
  ...{ 'db1.example.test': DB1, 'db2.example.test': DB2 },
  ...{ 'a.api.example.test': WEB, 'b.api.example.test': WEB_B, 'third.example.test': WEB_OTHER },
}
const GOOD_LINES = ['a 172.30.0.93 a.api.example.test', 'b 172.30.0.82 b.api.example.test', 'db1 first', 'db2 second']
const APP = 'deployment/orders'

let clusters: Clusters
let shop: Namespace
let blog: Namespace
let corefile = ''
const machines: Machine[] = []

const kubectl = (namespace: Namespace, words: string) => `${namespace.kubectl} ${words}`

function startDatabase(machine: Machine, name: string): void {
  const bin = join('/usr/lib/postgresql', readdirSync('/usr/lib/postgresql').sort().at(-1)!, 'bin')
  const asUser = 'setpriv --reuid nobody --clear-groups'
  clusters.sh(`set -e; install -d -o nobody ${name}; ${asUser} ${bin}/initdb -U postgres -A trust -N ${name}
    install -o nobody -m 600 outside.pem ${name}/server.crt; install -o nobody -m 600 outside-key.pem ${name}/server.key
    echo 'hostssl all all all trust' > ${name}/pg_hba.conf`)
  machine.start(name, `${asUser} ${bin}/postgres -D ${name} -h 0.0.0.0 -k '' -l -c cluster_name=${name}`)
}

function setCorefile(Corefile: string): void {
  clusters.write('corefile.json', { data: { Corefile } })
  const system = 'kubectl --context dc1 --namespace kube-system'
  clusters.sh(`set -e; ${system} patch configmap coredns --patch-file corefile.json
    ${system} rollout restart deployment/coredns; ${system} rollout status deployment/coredns`)
}

before(
  async () => {
    clusters = new Clusters()
    chmodSync(clusters.folder, 0o755)
    clusters.sh(DATABASE_IMAGE.load)
    const ca = newCa()
    const { certPem, keyPem } = createCertificate({ ca, commonName: 'outside', dnsNames: Object.keys(zone) })
    const files = { 'ca.pem': ca.certPem, 'outside.pem': certPem, 'outside-key.pem': keyPem, 'zone.json': zone }
    for (const [name, content] of Object.entries(files)) clusters.write(name, content)
    machines.push(...[91, 92, 93].map((number) => new Machine(clusters, ['dc1'], number)))
    const [first, second, web] = machines as [Machine, Machine, Machine]
    clusters.sh(first.on(`ip address add ${DB1_MOVED}/16 dev eth0`))
    for (const address of [WEB_B, WEB_OTHER]) clusters.sh(web.on(`ip address add ${address}/16 dev eth0`))
    startDatabase(first, 'first')
    startDatabase(second, 'second')
    web.start('hosts', `${process.execPath} ${join(import.meta.dirname, 'egress-hosts.ts')} ${WEB}`)
    corefile = clusters.sh("kubectl --context dc1 -n kube-system get configmap coredns -o jsonpath='{.data.Corefile}'")
    setCorefile(`${corefile}\nexample.test:53 {\n  cache 30\n  forward . ${WEB}\n}\n`)

    const dc1 = new Installation(clusters, 'dc1')
    const one = { replicas: 1 }
    const global = { name: 'consul', defaults: SHORTHAND }
    dc1.apply({ global, server: one, controller: one, terminatingGateways: { defaults: one } })
    await new Page('docs/guides/terminating-gateway.md').run('enable', clusters)
    shop = new Namespace(clusters, 'dc1', 'shop')
    blog = new Namespace(clusters, 'dc1', 'blog')
    for (const namespace of [shop, blog]) {
      clusters.sh(kubectl(namespace, 'create configmap outside-ca --from-file ca.pem'))
      namespace.apply('egress.yaml')
    }
    for (const namespace of [shop, blog]) clusters.sh(namespace.rollouts([APP]))
  },
  { timeout: 1_200_000 },
)

after(async () => {
  if (corefile !== '') setCorefile(corefile)
  for (const machine of machines) await machine.end()
  clusters?.end()
})

/** A command that prints the distinct results of the application's calls. */
const results = (namespace: Namespace, flags = '') =>
  `for name in psql node; do ${kubectl(namespace, `logs ${APP} --container $name ${flags}`)}; done | sort -u`
const linesOf = (text: string) => text.trim().split('\n')
const isGood = (text: string) => linesOf(text).join() === GOOD_LINES.join()

/** Prints the response of an HTTPS server, or the error's code. */
function https(namespace: Namespace, servername: string, host = servername): string {
  const options = JSON.stringify({ host, servername, headers: { host: servername } })
  const script = `https.get(${options}, (r) => r.pipe(process.stdout)).on("error", (e) => process.stdout.write(e.code))`
  return kubectl(namespace, `exec ${APP} --container node -- node -e '${script}'`)
}

const egressRows = (text: string) =>
  [...text.matchAll(/^(\S+\/\S+) +dc1 +(\S+) +(\d+) +\d+ +(\w+)/gm)].map((row) => row.slice(1).join(' '))
const hasRows = (rows: readonly string[]) => (text: string) => rows.every((row) => egressRows(text).includes(row))

test('a namespace goes from audit mode to enforcement with the suggested resources, without a failed call', async () => {
  await clusters.until('the calls work', results(shop, '--tail 4'), isGood)
  await guide.run('audit', clusters, inShop)
  const observed = [`${DB1} 5432`, `${DB2} 5432`, 'a.api.example.test 443', 'b.api.example.test 443']
  const rows = observed.map((each) => `shop/orders ${each} passed`)
  const table = await clusters.until('the calls are shown', TRAFFIC, hasRows(rows))
  assert.deepEqual(egressRows(table), rows)

  const hosts = `-host db1.example.test=${DB1} -host db2.example.test=${DB2} -host '*.api.example.test'`
  const suggest = `hanse intention suggest -context dc1 -namespace shop ${hosts} > egress.yaml`
  // Status 2 says that the servers have observed less than the whole hour.
  clusters.sh(`${suggest} || [ $? = 2 ]`)
  await guide.run('allow', clusters)
  const recent = `${TRAFFIC} -window 10s`
  await clusters.until('no call passes through', recent, (text) => egressRows(text).length === 0)

  await guide.run('enforce', clusters, inShop)
  await clusters.until('a third host is blocked', https(shop, 'third.example.test'), (text) => text === 'ECONNRESET')
  await clusters.until('it is shown', TRAFFIC, hasRows(['shop/orders third.example.test 443 blocked']))
  assert.deepEqual(linesOf(clusters.sh(results(shop))), GOOD_LINES)
})

test('a forged server name reaches no other address, and cluster DNS works over TCP', () => {
  assert.equal(clusters.sh(https(shop, 'a.api.example.test', WEB_OTHER)), `${WEB} a.api.example.test`)
  assert.equal(clusters.sh(https(shop, 'none.api.example.test', WEB_OTHER)), 'ECONNRESET')
  const lookup = 'env RES_OPTIONS=use-vc getent hosts db2.example.test.'
  assert.match(clusters.sh(kubectl(shop, `exec ${APP} --container psql -- ${lookup}`)), /^172\.30\.0\.92 /)
})

test('the application survives a changed DNS record', async (t) => {
  clusters.write('zone.json', { ...zone, 'db1.example.test': DB1_MOVED })
  const query = kubectl(
    shop,
    `exec ${APP} --container psql -- psql -h db1.example.test -Atc 'select inet_server_addr()'`,
  )
  await clusters.until('psql reaches the new address', query, (text) => text === `${DB1_MOVED}\n`)
  await clusters.until('the calls work', results(shop, '--tail 4'), isGood)
  const log = clusters.sh(kubectl(shop, `logs ${APP} --container psql`))
  assert.doesNotMatch(log, /^db1 second|^db2 (?!second)/m)
  t.diagnostic(`${log.match(/^db1 (?!first)/gm)?.length ?? 0} calls failed while the record changed`)
})

test('another namespace has noticed nothing', () => {
  assert.deepEqual(linesOf(clusters.sh(results(blog))), GOOD_LINES)
  assert.equal(clusters.sh(https(blog, 'third.example.test')), `${WEB_OTHER} third.example.test`)
  assert.doesNotMatch(clusters.sh(TRAFFIC), /blog/)
})

test("the application works under the manual's NetworkPolicy", async () => {
  clusters.write('policy.yaml', new Page('docs/reference/egress.md').text('policy.yaml'))
  clusters.sh('kubectl apply --context dc1 --filename policy.yaml')
  clusters.sh(`${kubectl(shop, `rollout restart ${APP}`)} && ${shop.rollouts([APP])}`)
  await clusters.until('the calls work', results(shop, '--tail 4'), isGood)
})
