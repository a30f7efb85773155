/**
 * Tests a release without any CA's key: the servers' certificate comes from a Secret, and a real Vault holds the mesh's root.
 */
import assert from 'node:assert/strict'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { SHORTHAND } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { VAULT_POLICY, VaultServer } from '../ecosystem/vault-server.ts'
import { Page } from '../support/pages.ts'
import { configure, deploy } from './applications.ts'
import { Clusters } from './clusters.ts'
import { Installation, merged } from './installation.ts'

/** This machine's address in the harness's network. */
const HOST = '172.30.0.1'
const reference = new Page('docs/reference/own-pki.md')
const certificate = parse(reference.text('certificate.yaml'))
const documented = parse(reference.text('values.yaml'))
const page = new Page('docs/operations/vault-ca.md')

test("the servers' certificate is renewed without a restart, and pods start while Vault is sealed", async (t) => {
  const clusters = new Clusters()
  t.after(() => clusters.end())
  const dc1 = new Installation(clusters, 'dc1')
  const kubectl = (command: string) => clusters.sh(dc1.kubectl(command))
  const putSecret = (name: string, stringData: object, more: object = {}) => {
    clusters.write(
      'secret.json',
      merged({ apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData }, { ...more }),
    )
    kubectl('apply --filename secret.json')
  }
  const [ca, vaultCa] = [createCertificateAuthority(), createCertificateAuthority()]
  const issue = (dnsNames: readonly string[]) => {
    const { certPem, keyPem } = createCertificate({ ca, commonName: 'servers', dnsNames })
    putSecret('hanse-servers', { 'tls.crt': certPem, 'tls.key': keyPem, 'ca.crt': ca.certPem })
    return new X509Certificate(certPem).serialNumber
  }
  const untilCalled = (name: string) => {
    deploy(clusters, 'dc1', name)
    const call = `node -e "fetch('http://api').then((r) => r.text()).then(console.log)"`
    const exec = `kubectl --context dc1 exec deployment/${name} --container main -- ${call}`
    return clusters.until(`${name} calls api`, exec, (text) => text.includes('api in dc1'))
  }
  const untilRootIs = (pem: string) =>
    clusters.until(
      "Vault's root is active",
      `kubectl --context dc1 get --raw '/api/v1/namespaces/consul/pods/https:consul-server-0:8501/proxy/v1/connect/ca/roots'`,
      (text) =>
        JSON.parse(text).Roots.some(
          ({ Active, RootCert }: { Active: boolean; RootCert: string }) => Active && RootCert.trim() === pem.trim(),
        ),
    )

  const identity = createCertificate({ ca: vaultCa, commonName: 'vault', dnsNames: ['localhost'], ipAddresses: [HOST] })
  const file = (name: string, text: string) => {
    clusters.write(name, text)
    return join(clusters.folder, name)
  }
  const tls = {
    caFile: file('ca.pem', vaultCa.certPem),
    certFile: file('cert.pem', identity.certPem),
    keyFile: file('key.pem', identity.keyPem),
  }
  const vault = await VaultServer.start(t, { host: HOST, tls })
  // This Vault's Kubernetes method predates the issuers of projected tokens. Its JWT method has the same login request.
  const [key] = JSON.parse(kubectl('get --raw /openid/v1/jwks')).keys
  const publicKey = createPublicKey({ key, format: 'jwk' }).export({ type: 'spki', format: 'pem' })
  const { issuer } = JSON.parse(kubectl('get --raw /.well-known/openid-configuration'))
  await vault.api('POST', 'sys/auth/projected', { type: 'jwt' })
  await vault.api('POST', 'auth/projected/config', { jwt_validation_pubkeys: [publicKey] })
  await vault.api('POST', 'auth/projected/role/hanse', {
    ...{ role_type: 'jwt', user_claim: 'sub', policies: [VAULT_POLICY] },
    ...{ bound_audiences: [issuer], bound_subject: 'system:serviceaccount:consul:consul-server' },
  })

  clusters.sh('kubectl --context dc1 create namespace consul')
  putSecret('vault-ca', { 'tls.crt': vaultCa.certPem })
  const fromPage = page.text('vault.yaml').replace('https://vault.example.com:8200', vault.address)
  const values = merged(merged(documented, parse(fromPage)), {
    global: {
      ...{ name: 'consul', defaults: SHORTHAND, networkPolicy: { enabled: true } },
      secretsBackend: { vault: { consulServerRole: 'hanse', connectCA: { authMethodPath: 'projected' } } },
    },
    controller: { replicas: 1 },
  })
  clusters.write('values.json', values)
  issue(['server.dc1.consul'])
  assert.throws(
    () => clusters.sh('hanse k8s preflight -context dc1 -f values.json'),
    /lacks "consul-server\.consul\.svc", "localhost"/,
  )
  issue(certificate.spec.dnsNames)
  dc1.apply(values)
  await untilRootIs(vault.rootPem)
  deploy(clusters, 'dc1', 'api')
  await clusters.until('the controller is ready', 'hanse k8s status -context dc1')
  const sources = ['web', 'late'].map((name) => ({ name, action: 'allow' }))
  await configure(clusters, 'ServiceIntentions', 'api', { destination: { name: 'api' }, sources })
  await untilCalled('web')
  assert.deepEqual(
    [...dc1.secrets().keys()].filter((name) => /^consul-(ca|server)-/.test(name)),
    [],
  )

  const containers = () => kubectl("get pods --selector component=server --output jsonpath='{..containerID}'")
  const before = containers()
  const serial = issue(certificate.spec.dnsNames)
  const served = `const s = require('tls').connect(8501, 'localhost', { ca: require('fs').readFileSync('/consul/tls/ca/tls.crt') }, () => s.end(console.log(s.getPeerCertificate().serialNumber)))`
  for (const at of [0, 1, 2]) {
    const exec = dc1.kubectl(`exec consul-server-${at} -- node -e "${served}"`)
    await clusters.until(`server ${at} has the new certificate`, exec, (text) => text.trim() === serial)
  }
  assert.equal(containers(), before)

  // Without a reviewer's token, Vault sends the TokenReview with the servers' own.
  const account = { annotations: { 'kubernetes.io/service-account.name': 'consul-server' } }
  putSecret('legacy', {}, { type: 'kubernetes.io/service-account-token', metadata: account })
  const apiCa = kubectl("get configmap kube-root-ca.crt --output jsonpath='{.data.ca\\.crt}'")
  await vault.api('POST', 'sys/auth/kubernetes', { type: 'kubernetes' })
  await vault.api('POST', 'auth/kubernetes/config', { kubernetes_host: dc1.apiUrl, kubernetes_ca_cert: apiCa })
  await vault.api('POST', 'auth/kubernetes/role/hanse-server', {
    ...{ bound_service_account_names: 'consul-server', bound_service_account_namespaces: 'consul' },
    policies: [VAULT_POLICY],
  })
  const auth_method = { params: { token_path: '/consul/userconfig/legacy/token' } }
  const additionalConfig = JSON.stringify({ connect: [{ ca_config: [{ auth_method }] }] })
  clusters.write('vault.yaml', fromPage)
  clusters.write('legacy.json', {
    global: { secretsBackend: { vault: { connectCA: { authMethodPath: 'kubernetes', additionalConfig } } } },
    server: { extraVolumes: [{ type: 'secret', name: 'legacy' }] },
  })
  await page.run('upgrade', clusters, { change: (command) => `${command} -values legacy.json` })
  await vault.api('DELETE', 'sys/auth/projected')
  await untilRootIs(await vault.newRoot())
  await page.until('check', clusters)

  await vault.seal()
  await untilCalled('late')
  await clusters.until('the status reports Vault', 'hanse k8s status -context dc1 || true', (text) =>
    /Vault/.test(text),
  )
})
