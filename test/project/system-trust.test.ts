/**
 * Finds the files that can open a TLS connection but do not call `trustSystemCas()` or `asTrustAnchor()`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'

const TLS_CLIENT =
  /import (?:\w+|\{[^}]*\b(?:connect|request|get|Agent)\b[^}]*\}) from 'node:(?:tls|https|http2)'|\('node:https'\)|\bcreateSsl\(|await fetch\([^)]|(?:from |import\()'@(?:aws-sdk|azure|google-cloud)\//
const EXCEPTIONS = {
  'src/agent/cloud-join/': 'the entry point of the process calls it',
  'src/backup/s3/': 'the entry point of the process calls it',
  'src/checks/http2.ts': 'gets a connected socket',
  'src/k8s-commands/preflight/api-url-check.ts': 'always has a CA',
  'src/k8s-commands/ui/sign-in-page.ts': 'its script runs in the browser',
  'src/federation/trust/identity/server-ca-files.ts': 'connects only to itself',
  'src/net/': 'servers are verified only with their own CA',
  'src/proxy/sidecar/': 'peers are verified only with the mesh CA',
}

test('every TLS client trusts the CAs of the system, unless it has its own', () => {
  const missing = [...readTree('src', ['.ts'])]
    .filter(([path, text]) => !/\.test\.ts$|\/testing\//.test(path) && TLS_CLIENT.test(text))
    .filter(([, text]) => !text.includes('trustSystemCas()'))
    .map(([path]) => path)
    .filter((path) => !Object.keys(EXCEPTIONS).some((prefix) => path.startsWith(prefix)))
  assert.deepEqual(missing, [])
})

test('the entry points of child processes trust the CAs of the system', () => {
  const files = new Map(readTree('src', ['.ts']))
  for (const path of ['src/agent/cloud-join/cloud-client.ts', 'src/backup/s3/s3-client.ts'])
    assert.ok(files.get(path)?.includes('trustSystemCas()'), path)
})

test("every file that gives mesh roots to Node's TLS makes them trust anchors, since a root may be an intermediate", () => {
  const users = [...readTree('src', ['.ts'])].filter(
    ([path, text]) => !/\.test\.ts$|\/testing\//.test(path) && /\bcaPems?\b.*\b(?:Roots|RootCert)\b/.test(text),
  )
  assert.ok(users.some(([path]) => path === 'src/tunnel/agent.ts'))
  for (const [path, text] of users) assert.ok(text.includes('asTrustAnchor'), path)
})
