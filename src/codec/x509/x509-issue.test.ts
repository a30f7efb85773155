/**
 * Mesh certificates against recorded certificates: the signed content matches byte for byte, for every kind.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { DER_TAG, parseDerItems } from './der.ts'
import {
  EMPTY_DISTINGUISHED_NAME,
  encodeDistinguishedName,
  encodeSignatureAlgorithm,
  encodeTbsCertificate,
} from './x509-build.ts'
import {
  buildMeshCertificateBody,
  createSigner,
  digestForSelfSignedRoot,
  issueMeshCertificate,
  issueSelfSignedCertificate,
  type MeshCertificateTemplate,
} from './x509-issue.ts'
import { parseRawSubjectAndKeyIds, summarizeCertificate } from './x509-read.ts'

interface Entry {
  readonly name: string
  readonly certificates?: readonly string[]
}

const file = new URL('../../../test/vectors/identities.json', import.meta.url)
const entries: readonly Entry[] = JSON.parse(readFileSync(file, 'utf8')).certificates
const recorded = [...new Set(entries.flatMap(({ certificates }) => certificates ?? []))]
const certificates = recorded.map((pem) => new X509Certificate(pem))

/** Reconstructs the template of a recorded certificate. Only the names are taken from its extensions. */
function templateOf(certificate: X509Certificate): MeshCertificateTemplate {
  const facts = summarizeCertificate(certificate)
  // An empty subject is undefined or '', depending on the Node.js release.
  const isNamed = (certificate.subject ?? '') !== ''
  const selfSigned = isNamed && certificate.subject === certificate.issuer
  const crossSigned = isNamed && certificate.ca && !selfSigned
  const named = selfSigned || crossSigned
  return {
    serial: BigInt(`0x${certificate.serialNumber}`),
    subject: !isNamed ? EMPTY_DISTINGUISHED_NAME : printableName(certificate.subject),
    publicKey: certificate.publicKey,
    notBeforeMs: facts.notBeforeMs,
    notAfterMs: facts.notAfterMs,
    use: certificate.ca ? (named ? { authority: true } : { authority: true, maxPathLength: 0 }) : { authority: false },
    uris: facts.uris,
    urisCritical: !named,
  }
}

const printableName = (subject: string) => encodeDistinguishedName(subject.replace('CN=', ''), DER_TAG.printableString)

function issuerOf(certificate: X509Certificate): X509Certificate {
  const issuer = certificates.find((other) => other.ca && certificate.verify(other.publicKey))
  assert.ok(issuer, `no recorded certificate signed ${certificate.serialNumber}`)
  return issuer
}

test('buildMeshCertificateBody() is the recorded content of every root, intermediate, cross-signed root and leaf', () => {
  assert.ok(certificates.length >= 22, `only ${certificates.length} certificates`)
  for (const certificate of certificates) {
    const template = templateOf(certificate)
    const names = parseRawSubjectAndKeyIds(issuerOf(certificate).raw)
    assert.ok(names.subjectKeyId)
    const body = buildMeshCertificateBody(template, { subject: names.subject, keyId: names.subjectKeyId })
    const selfSigned = certificate.verify(certificate.publicKey)
    const digest = selfSigned ? digestForSelfSignedRoot(certificate.publicKey) : 'sha256'
    const made = encodeTbsCertificate(body, encodeSignatureAlgorithm('ec', digest))
    const content = parseDerItems(parseDerItems(certificate.raw)[0]?.content ?? Buffer.alloc(0))[0]?.whole
    assert.equal(made.toString('hex'), content?.toString('hex'), `serial ${certificate.serialNumber}`)
  }
})

for (const [type, options] of [
  ['ec', { namedCurve: 'P-224' }],
  ['ec', { namedCurve: 'P-256' }],
  ['ec', { namedCurve: 'P-384' }],
  ['ec', { namedCurve: 'P-521' }],
  ['rsa', { modulusLength: 2048 }],
] as const) {
  test(`issueSelfSignedCertificate() and issueMeshCertificate() make a chain with a key of ${type} ${JSON.stringify(options)}`, () => {
    const pair = type === 'ec' ? generateKeyPairSync(type, options) : generateKeyPairSync(type, options)
    const leaf = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const common = { notBeforeMs: 1_700_000_000_000, notAfterMs: 1_800_000_000_000, uris: ['spiffe://x.consul'] }
    const rootTemplate: MeshCertificateTemplate = {
      ...common,
      serial: 1n,
      subject: encodeDistinguishedName('root'),
      publicKey: pair.publicKey,
      use: { authority: true },
      urisCritical: false,
    }
    const root = new X509Certificate(issueSelfSignedCertificate(rootTemplate, pair.privateKey))
    assert.ok(root.verify(root.publicKey) && root.ca)
    const signer = createSigner(root, pair.privateKey, 'root')
    const made = new X509Certificate(
      issueMeshCertificate(
        {
          ...common,
          serial: 300n,
          subject: EMPTY_DISTINGUISHED_NAME,
          publicKey: leaf.publicKey,
          use: { authority: false },
          urisCritical: true,
        },
        signer,
      ),
    )
    assert.ok(made.checkIssued(root) && made.verify(root.publicKey) && !made.ca)
    assert.equal(made.serialNumber, '012C')
    assert.throws(() => createSigner(root, leaf.privateKey, 'root'), { code: 'X509_KEY_MISMATCH' })
    assert.throws(() => createSigner(made, leaf.privateKey, 'leaf'), { code: 'X509_NOT_A_CA' })
  })
}
