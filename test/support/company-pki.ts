/**
 * A company's PKI for tests: intermediates of a root, in a directory that is updated as Kubernetes updates a Secret.
 */
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, mkdtempSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemRandom } from '#base'
import { encodeMeshSubject, issueMeshCertificate, type PemCertAndKey, signerFromPem } from '#codec'

const DAY_MS = 86_400_000

/** Returns an intermediate CA. Its `certPem` continues with the root. */
export function intermediateOf(
  root: PemCertAndKey,
  name: string,
  { days = 20, fromMs = Date.now() - 60_000 } = {},
): PemCertAndKey {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const certPem = issueMeshCertificate(
    {
      serial: BigInt(`0x1${systemRandom.bytes(8).toString('hex')}`),
      ...{ subject: encodeMeshSubject(name), publicKey, notBeforeMs: fromMs, notAfterMs: fromMs + days * DAY_MS },
      ...{ use: { authority: true }, uris: [], urisCritical: false },
    },
    signerFromPem(root.certPem, root.keyPem, 'root'),
  )
  return { certPem: certPem + root.certPem, keyPem: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() }
}

/** Makes `tls.crt` and `tls.key` in a directory point to a pair, by swapping one symbolic link. */
export function mountPair(directory: string, { certPem, keyPem }: PemCertAndKey): void {
  const isNew = mkdirSync(directory, { recursive: true }) !== undefined
  const version = mkdtempSync(join(directory, '..version-'))
  writeFileSync(join(version, 'tls.crt'), certPem)
  writeFileSync(join(version, 'tls.key'), keyPem, { mode: 0o600 })
  symlinkSync(version, join(directory, '..new'))
  renameSync(join(directory, '..new'), join(directory, '..data'))
  if (isNew) for (const name of ['tls.crt', 'tls.key']) symlinkSync(join('..data', name), join(directory, name))
}
