/**
 * Vault's two PKI calls and an AppRole's login on loopback, for tests of what the servers do around them. test/ecosystem uses a real Vault.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { encodeDistinguishedName, issueMeshCertificate, parseCertificateRequest, signerFromPem } from '#codec'
import { CompanyPki } from './company-ca.ts'

/**
 * `signed` lists the names that it has signed. While `rename` is set, it signs that name instead. `logins` lists
 * the secret IDs that it has received. While `loginFailure` is set, every login gets that response.
 */
export async function startMockVault(t: TestContext, options: Parameters<CompanyPki['meshCa']>[0] = {}) {
  const { certPem, keyPem } = new CompanyPki().meshCa({ days: 3650, ...options })
  const root = signerFromPem(certPem, keyPem, 'Vault')
  const server = createServer(async (request, response) => {
    if (request.method === 'GET') return void response.end(root.certPem)
    const {
      csr,
      common_name = '',
      uri_sans = '',
      ttl = '',
      secret_id,
    } = (await json(request)) as Record<string, string>
    if (secret_id !== undefined) {
      vault.logins.push(secret_id)
      const { status, error } = vault.loginFailure ?? {}
      if (status) return void response.writeHead(status).end(JSON.stringify({ errors: [error] }))
      if (secret_id === vault.secretId) return void response.end('{"auth":{"client_token":"token"}}')
      return void response.writeHead(400).end('{"errors":["invalid role or secret ID"]}')
    }
    if (!csr) return void response.writeHead(400).end()
    const template = {
      serial: BigInt(vault.signed.push(common_name)),
      subject: encodeDistinguishedName(vault.rename || common_name),
      publicKey: parseCertificateRequest(csr).publicKey,
      use: { authority: true, maxPathLength: 0 } as const,
      uris: [uri_sans],
      urisCritical: false,
      notBeforeMs: Date.now() - 30_000,
      notAfterMs: Date.now() + Number.parseInt(ttl, 10) * 1000,
    }
    response.end(JSON.stringify({ data: { certificate: issueMeshCertificate(template, root) } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const vault = {
    signed: [] as string[],
    rename: '',
    logins: [] as string[],
    secretId: 'current',
    loginFailure: undefined as { status: number; error: string } | undefined,
    settings: { address, rootPkiPath: 'pki', auth: { token: 'token' } },
    connect: { enabled: true, ca_provider: 'vault', ca_config: { address, root_pki_path: 'pki', token: 'token' } },
  }
  return vault
}
