/**
 * Tests that validation reports the field of any Gateway API value that Envoy would reject.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCertificate, createCertificateAuthority, KubernetesGateway, KubernetesRoute } from '#codec'
import { findGatewayForEnvoyProblem, findRouteForEnvoyProblem } from './envoy-problems.ts'

const STRICT = { unknownKeys: 'skip' } as const
const ca = createCertificateAuthority()

const ofRule = (rule: object) => findRouteForEnvoyProblem(KubernetesRoute.fromJson({ Rules: [rule] }, '', STRICT))
const ofGateway = (gateway: object) => findGatewayForEnvoyProblem(KubernetesGateway.fromJson(gateway, '', STRICT))
const setting = (Name: string, Value: string) => ({ Filters: { RequestHeaders: { Set: [{ Name, Value }] } } })
const withTls = (TLS: object) => ({ Backends: [{ Target: { Service: 'api', TLS: { Hostname: 'a.test', ...TLS } } }] })

test('a rule that Envoy would reject is refused', () => {
  const prefixRewrite = { Filters: { Rewrite: { Path: { Type: 'prefix', Value: '/' } } } }
  for (const [rule, expected] of [
    [{ Matches: [{ Path: { Type: 'prefix', Value: '/a?b' } }] }, /Matches\[0\]\.Path\.Value must start with/],
    [{ Matches: [{ Headers: [{ Name: 'a', Type: 'regex', Value: '(' }] }] }, /Headers\[0\]\.Value .* RE2/],
    [{ Matches: [{ Query: [{ Name: 'a', Type: 'regex' }] }] }, /Query\[0\]\.Value is required/],
    [setting('Host', 'a'), /Set\[0\]\.Name must not be "Host"/],
    [setting('a', 'b\r\nc: d'), /Set\[0\]\.Value must not contain control/],
    [{ Backends: [{ Filters: { Redirect: { StatusCode: 200 } } }] }, /Backends\[0\]\.Filters\.Redirect\.StatusCode/],
    [{ Filters: { Redirect: { Hostname: 'a\n' } } }, /Redirect\.Hostname is not a valid host/],
    [{ ...prefixRewrite, Matches: [{ Path: { Type: 'exact', Value: '/' } }] }, /must be a path prefix/],
    [{ Filters: { CORS: { AllowHeaders: ['a\n'] } } }, /AllowHeaders\[0\]/],
    [
      { ...setting('a', 'b'.repeat(16_000)), Matches: Array(64).fill({}), Backends: Array(17).fill({}) },
      /when repeated/,
    ],
    [{ Retry: { Codes: [-1] } }, /Retry\.Codes\[0\]/],
    [withTls({ CACertificates: 'text' }), /TLS\.CACertificates is not a list/],
    [withTls({ CACertificates: ca.certPem + ca.keyPem }), /TLS\.CACertificates is not a list/],
  ] as const) {
    assert.match(ofRule(rule) ?? '', expected)
  }
  assert.equal(
    ofRule({ ...setting('a', '5% %ENVIRONMENT(A)%'), ...withTls({ CACertificates: ca.certPem }) }),
    undefined,
  )
})

test('an authorization service may set no control header, and gets a body of at most 16 MiB', () => {
  const ofAuth = (ExternalAuth: object) => ofRule({ Access: { ExternalAuth } })
  for (const name of ['Transfer-Encoding', 'content_length', 'TE', 'Expect', 'Proxy-Authorization', 'Authority'])
    assert.match(ofAuth({ ResponseHeaders: ['X-User', name] }) ?? '', /ResponseHeaders\[1\] .* request smuggling/)
  assert.match(ofAuth({ ResponseHeaders: [':authority'] }) ?? '', /pseudo-headers/)
  assert.equal(ofAuth({ ResponseHeaders: ['Authorization'], MaxBodyBytes: 2 ** 24 }), undefined)
  assert.match(ofAuth({ MaxBodyBytes: 2 ** 24 + 1 }) ?? '', /MaxBodyBytes/)
})

test('a gateway that Envoy would reject is refused', () => {
  const { certPem: Certificate, keyPem } = createCertificate({ ca, commonName: 'a', dnsNames: ['a.test'] })
  const withKey = (PrivateKey: string) => ({ Certificates: [{ Name: 'a', Certificate, PrivateKey }] })
  assert.equal(ofGateway({ ...withKey(keyPem), ClientCertificate: 'a' }), undefined)
  assert.equal(ofGateway(withKey(ca.keyPem)), 'Certificates[0].PrivateKey does not match Certificate')
  assert.match(ofGateway({ ClientCertificate: 'a' }) ?? '', /not match the name of any entry in Certificates/)
  assert.match(ofGateway({ Listeners: [{ ClientCAs: 'text' }] }) ?? '', /ClientCAs/)
  assert.match(ofGateway({ Listeners: [{ Hostname: 'a|b' }] }) ?? '', /Hostname/)
})
