/**
 * Follows the manual's pages on JWTs, rate limits, slow start and oauth2-proxy, with real identity providers. Then takes
 * a request with a token and a limit through a gateway to the other cluster.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { CLIENT_SECRET, startIdentityProvider } from '../support/identity-provider.ts'
import { Page, type Shell } from '../support/pages.ts'
import { startTokenIssuer } from '../support/token-issuer.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { withHello } from './hello.ts'
import { testImage } from './images.ts'

/** The address at which the harness's pods reach this machine. */
const HOST = '172.30.0.1'
const LOGIN = 'https://login.example.com'
const IN_HELLO = '--context dc1 --namespace hello'
const TROUBLESHOOT_GATEWAY = 'hanse troubleshoot call -context dc1 edge hello/server'

const hello = withHello()
const jwt = new Page('docs/guides/require-jwt.md')
const gateway = new Page('docs/guides/gateway-api.md')
const tokens = new Page('docs/guides/gateway-jwt.md')
const limits = new Page('docs/guides/rate-limits.md')

/** Repeats a command until its output matches. Unlike `Clusters.until()`, it lets this process serve the keys meanwhile. */
const prints = (command: string, pattern: RegExp) =>
  eventually(`"${command}" prints ${pattern}`, async () => assert.match((await hello().try(command)).output, pattern), {
    timeoutMs: 60_000,
    pollMs: 500,
  })

const gatewayAddress = () =>
  hello().sh(`kubectl get gateway edge --context dc1 --namespace default -o jsonpath='{.status.addresses[0].value}'`)
const curl = (path: string, flags = '') => `curl -sS --include ${flags} 'http://${gatewayAddress()}${path}'`
const bearer = (user: string) => `--oauth2-bearer "$(cat ${user}.jwt)"`

/** Provides the provider `login` and the pages' tokens until the test ends. */
async function provideTokens(t: TestContext): Promise<void> {
  const clusters = hello()
  const issuer = await startTokenIssuer(HOST)
  t.after(() => jwt.run('delete', clusters).finally(issuer.close))
  clusters.write('admin.jwt', await issuer.token({ claims: { groups: ['staff', 'admins'] } }))
  clusters.write('user.jwt', await issuer.token({ claims: { groups: ['staff'] } }))
  clusters.write('expired.jwt', await issuer.token({ claims: { groups: ['admins'] }, isExpired: true }))
  clusters.write('provider.yaml', jwt.text('provider.yaml').replaceAll(LOGIN, issuer.url))
  await jwt.run('provider', clusters)
}

async function requireTokenInIntention(t: TestContext): Promise<void> {
  const clusters = hello()
  clusters.write('admins.yaml', jwt.text('admins.yaml'))
  t.after(() => jwt.run('undo', clusters))
  await jwt.run('apply', clusters)
  await jwt.until('call', clusters)
  await jwt.run('troubleshoot', clusters, { mayFail: true })
}

async function requireTokenAtGateway(t: TestContext): Promise<void> {
  const clusters = hello()
  clusters.write('policy.yaml', tokens.text('policy.yaml'))
  clusters.write('admin-route.yaml', tokens.text('admin-route.yaml'))
  t.after(() => tokens.run('undo', clusters))
  await tokens.run('policy', clusters)
  await tokens.until('call', clusters)
  await tokens.run('route', clusters)
  await tokens.until('call-admin', clusters)
  // The application has no such page.
  await prints(curl('/admin', bearer('admin')), /^HTTP\S+ 404 .*<H1>404 Not Found/s)
  await prints(curl('/', bearer('expired')), /^HTTP\S+ 401 .*invalid_token/s)
  clusters.sh('sed "s/name: login/name: lost/" policy.yaml | kubectl apply --context dc1 --filename -')
  await prints(curl('/', bearer('user')), /^HTTP\S+ 500 /)
  await prints(TROUBLESHOOT_GATEWAY, /JWT provider "lost" does not exist/)
}

async function limitCallers(t: TestContext): Promise<void> {
  const clusters = hello()
  clusters.write('limits.yaml', limits.text('limits.yaml'))
  t.after(() => limits.run('undo', clusters))
  await limits.run('apply', clusters)
  await limits.until('call', clusters)
  await prints(curl('/'), /hello from/)
  await limits.until('traffic', clusters)
  await prints('hanse k8s troubleshoot -context dc1 hello/client server', /rejected requests from hello_client/)
  clusters.write('limits.yaml', limits.text('gateway-limits.yaml'))
  await limits.run('apply-gateway', clusters)
  await limits.until('call-gateway', clusters)
  await prints('hanse traffic -context dc1', /edge in dc1: a rate limit rejected requests from its clients/)
}

async function signIn(t: TestContext): Promise<void> {
  const clusters = hello()
  const page = new Page('docs/guides/oauth2-proxy.md')
  const binary = process.env['HANSE_OAUTH2_PROXY']
  assert.ok(binary, 'this test needs oauth2-proxy: run it with "npm run test:kube", which installs it')
  const image = testImage('hanse-test-oauth2-proxy', join(import.meta.dirname, 'oauth2-proxy'), dirname(binary))
  await clusters.shAsync(image.load)
  const provider = await startIdentityProvider(['http://hello.example.com/oauth2/callback'], HOST)
  t.after(() => page.run('undo', clusters).finally(provider.close))
  const issuer = String(provider.config['OIDCDiscoveryURL'])
  const manifest = page
    .text('oauth2-proxy.yaml')
    .replace(/quay\.io\S+/, image.tag)
    .replace(LOGIN, issuer)
    .replace(/( +- )--client-id=hello/, '$1--client-id=hanse\n$1--ssl-insecure-skip-verify')
  clusters.write('oauth2-proxy.yaml', manifest)
  clusters.write('client-secret', CLIENT_SECRET)
  clusters.write('sign-in.yaml', page.text('sign-in.yaml'))
  await page.run('start', clusters)
  await page.run('protect', clusters)
  const resolving = `curl --noproxy '*' --resolve hello.example.com:80:${gatewayAddress()}`
  const shell: Shell = {
    async try(command) {
      const { status, output } = await clusters.try(command.replace('curl', resolving))
      return { status, output: output.replaceAll(issuer, LOGIN) }
    },
  }
  await page.until('call', shell)

  clusters.write('whoami', '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n%s" "$HTTP_X_AUTH_REQUEST_EMAIL"\n')
  const install = 'mkdir -p /tmp/www/cgi-bin && cd /tmp/www/cgi-bin && cat > whoami && chmod +x whoami'
  clusters.sh(`kubectl exec -i deployment/server ${IN_HELLO} --container server -- sh -c '${install}' < whoami`)
  const browser = `${resolving} -sS --cookie jar --cookie-jar jar --header 'X-Auth-Request-Email: eve@example.com'`
  const whoami = 'http://hello.example.com/cgi-bin/whoami'
  const login = await clusters.shAsync(`${browser} --output /dev/null --write-out '%{redirect_url}' ${whoami}`)
  const callback = await provider.signIn(login, 'ada')
  assert.equal(await clusters.shAsync(`${browser} --location '${callback}'`), 'ada@example.com')

  clusters.sh(`kubectl scale deployment/oauth2-proxy --replicas 0 ${IN_HELLO}`)
  await prints(`${browser} --include ${whoami}`, /^HTTP\S+ 503 /)
  await prints(TROUBLESHOOT_GATEWAY, /oauth2-proxy has no healthy endpoint/)
}

async function callOtherCluster(t: TestContext): Promise<void> {
  const clusters = hello()
  const second = new Page('docs/get-started/second-cluster.md')
  // The sidecar in dc2 verifies the token again, with the provider that it gets from the primary.
  clusters.write('remote.yaml', [tokens.text('policy.yaml'), limits.text('gateway-limits.yaml')].join('---\n'))
  clusters.write(
    'edge-admins.yaml',
    jwt.text('admins.yaml').replace(/( +)- name: client/, '$1- name: edge\n$1  namespace: default'),
  )
  t.after(async () => {
    clusters.sh('kubectl delete --context dc1 --filename remote.yaml')
    await gateway.run('allow', clusters)
    await second.run('undo', clusters)
  })
  await clusters.shAsync('kubectl apply --context dc1 --filename remote.yaml --filename edge-admins.yaml')
  await second.run('move', clusters)
  const pod = clusters.sh('kubectl get pods --context dc2 --namespace hello -o jsonpath={.items[0].metadata.name}')
  await prints(curl('/', bearer('admin')), new RegExp(`^HTTP\\S+ 200 .*hello from ${pod}`, 's'))
  await prints(curl('/'), /^HTTP\S+ 401 /)
  await prints(curl('/', bearer('user')), /^HTTP\S+ 403 /)
  await limits.until('call-gateway', clusters, {
    change: (command) => command.replace('-sS', `-sS ${bearer('admin')}`),
  })

  clusters.write('limits.yaml', limits.text('limits.yaml'))
  await limits.run('apply', clusters)
  const limitedInDc2 = /hello\/server in dc2: a rate limit rejected requests from \S*edge in dc1/
  await prints(`${curl('/?[1-5]', bearer('admin'))}; hanse traffic -context dc1 -service hello/server`, limitedInDc2)
}

test('kubectl warns of a setting without effect', async (t) => {
  const clusters = hello()
  clusters.write('db.yaml', {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ServiceDefaults',
    metadata: { name: 'db' },
    spec: { protocol: 'tcp', rateLimits: { instanceLevel: { requestsPerSecond: 1 } } },
  })
  t.after(() => clusters.sh(`kubectl delete ${IN_HELLO} --filename db.yaml`))
  const { output } = await clusters.try(`kubectl apply ${IN_HELLO} --filename db.yaml`)
  t.diagnostic(output)
  assert.match(output, /^Warning: .*RateLimits.*no effect.*\n.*\/db created$/im)
})

test('requests are checked and limited', async (t) => {
  const clusters = hello()
  await provideTokens(t)
  await t.test('an intention admits the tokens of a group', requireTokenInIntention)

  installGatewayApi(clusters, 'dc1', { isNewest: true })
  clusters.write('edge.yaml', gateway.text('edge.yaml'))
  clusters.write('intentions.yaml', gateway.text('intentions.yaml'))
  try {
    await gateway.run('enable', clusters)
    await gateway.run('apply', clusters)
    await gateway.run('allow', clusters)
    await gateway.until('call', clusters)
    await t.test('a gateway requires a token, and a route a group', requireTokenAtGateway)
    await t.test('each caller and each client address has a limit', limitCallers)
    await t.test('a user signs in with oauth2-proxy, and no request passes without it', signIn)
    await t.test('a request with a token and a limit reaches the other cluster through a gateway', callOtherCluster)
  } finally {
    await gateway.run('undo', clusters)
    await gateway.run('disable', clusters)
    removeGatewayApi(clusters, 'dc1')
  }
})

test('a new pod gets few calls at first', async (t) => {
  const clusters = hello()
  const page = new Page('docs/guides/slow-start.md')
  t.after(() => page.run('undo', clusters))
  await page.run('apply', clusters)
  await page.until('explain', clusters)
  await page.run('warm', clusters)
  const old = clusters.sh(`kubectl get pods --selector app=server ${IN_HELLO} --output name`)
  await page.run('scale', clusters)
  const counts = await page.until('count', clusters)
  const [, fewest, pod = ''] = /(\d+) hello from (\S+)/.exec(counts) ?? []
  t.diagnostic(counts)
  // An even spread would give 50.
  assert.ok(!old.includes(pod) && Number(fewest) <= 38, counts)
})
