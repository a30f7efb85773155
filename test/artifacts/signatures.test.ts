/**
 * The manual's commands accept what a release signs with real cosign, and reject everything else.
 *
 * The files and the image are small substitutes. `test:registry` runs the same commands on a whole release.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { HANSE_VERSION } from '#base'
import { root } from '../project/checkout.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'

/** The scripts' exports, declared here because scripts are plain JavaScript without types. */
interface Scripts {
  writeChecksums(out: string, files: readonly string[]): Promise<string>
  pushChart(options: { helm: string; chart: string; registry: string; isPlainHttp: boolean }): Promise<string>
  openSigner(options: { cosign: string; key: string; version: string; isPlainHttp: boolean }): Promise<{
    signFile(file: string): Promise<string>
    signPushed(reference: string): Promise<void>
  }>
}
const { writeChecksums, pushChart }: Scripts = await import(join(root, 'scripts/release/files.mjs'))
const { openSigner }: Scripts = await import(join(root, 'scripts/release/sign.mjs'))

const { HANSE_HELM: helm = 'helm', HANSE_COSIGN: cosign = 'cosign' } = process.env
const PASSWORD = 'correct horse'
const out = mkdtempSync(join(tmpdir(), 'hanse-signatures-'))
const programs = new Programs()

/** Requests for any host but loopback arrive at this proxy, which forwards nothing. */
const outside: string[] = []
const proxy = createServer().listen(0, '127.0.0.1')
proxy.on('connect', ({ url = '' }, socket) => {
  outside.push(url)
  socket.destroy()
})
await once(proxy, 'listening')
const environment = { ...process.env }
const changed = {
  PATH: `${dirname(resolve(cosign))}:${environment.PATH}`,
  COSIGN_PASSWORD: PASSWORD,
  HTTPS_PROXY: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
  NO_PROXY: '127.0.0.1',
}
Object.assign(process.env, changed)
after(async () => {
  for (const name of Object.keys(changed)) delete process.env[name]
  Object.assign(process.env, environment)
  proxy.close()
  await programs.stop()
  rmSync(out, { recursive: true, force: true })
})
const sh = async (command: string) => (await promisify(execFile)('bash', ['-ec', command], { cwd: out })).stdout

const config = { version: '0.1', storage: { inmemory: {} }, http: { addr: '127.0.0.1:0' } }
writeFileSync(join(out, 'registry.json'), JSON.stringify(config))
const server = programs.start('the registry', ['docker-registry', 'serve', join(out, 'registry.json')])
const LISTENING = /listening on (127\.0\.0\.1:\d+)/
await server.says(LISTENING, { timeoutMs: 30_000 })
const host = LISTENING.exec(server.output)?.[1] ?? ''
const registry = `${host}/mesh`

const page = new Page('docs/reference/release-artifacts.md')
const [createKey] = page.commands('sign')
await sh(`${createKey}; cosign generate-key-pair --output-key-prefix other`)
const signerOf = (key: string, version = HANSE_VERSION) =>
  openSigner({ cosign, key: join(out, key), version, isPlainHttp: true })
const signer = await signerOf('cosign.key')
const commands = page.commands('verify')
assert.equal(commands.length, 4)
const [verifySums = '', verifyFiles = '', verifyImage = '', verifyChart = ''] = commands.map((command) =>
  command.replace('registry.example.com', host),
)

/** Moves the release's tag to a new image index. @returns its reference by digest */
async function pushImage(title: string): Promise<string> {
  const mediaType = 'application/vnd.oci.image.index.v1+json'
  const body = JSON.stringify({ schemaVersion: 2, mediaType, manifests: [], annotations: { title } })
  const request = { method: 'PUT', headers: { 'content-type': mediaType }, body }
  const response = await fetch(`http://${host}/v2/mesh/hanse/manifests/${HANSE_VERSION}`, request)
  assert.equal(response.status, 201, await response.text())
  return `${registry}/hanse@sha256:${createHash('sha256').update(body).digest('hex')}`
}

test('signed files verify, and a changed file fails, also with a matching checksum', async () => {
  const file = join(out, `hanse-${HANSE_VERSION}.tgz`)
  writeFileSync(file, 'released')
  await signer.signFile(await writeChecksums(out, [file]))
  await sh(verifySums)
  assert.equal(await sh(verifyFiles), `hanse-${HANSE_VERSION}.tgz: OK\n`)

  writeFileSync(file, 'changed')
  await assert.rejects(sh(verifyFiles), /1 computed checksum did NOT match/)
  await writeChecksums(out, [file])
  await assert.rejects(sh(verifySums), /failed to verify signature/)
})

test("a file does not verify with another release's signed checksums", async () => {
  const older = join(out, 'hanse-0.0.1.tgz')
  writeFileSync(older, 'released')
  writeFileSync(join(out, `hanse-${HANSE_VERSION}.tgz`), 'changed')
  await signer.signFile(await writeChecksums(out, [older]))
  await sh(verifySums)
  await assert.rejects(sh(verifyFiles), /no properly formatted/)
})

test('a signed image verifies, but not after its tag has moved to an unsigned, foreign or older image', async () => {
  await signer.signPushed(await pushImage('released'))
  await sh(verifyImage)

  const moved = await pushImage('changed')
  await assert.rejects(sh(verifyImage), /no signatures found/)
  await (await signerOf('other.key')).signPushed(moved)
  await assert.rejects(sh(verifyImage), /no matching attestations/)
  await (await signerOf('cosign.key', '0.0.1')).signPushed(await pushImage('older'))
  await assert.rejects(sh(verifyImage), /incorrect annotation/)
})

test('a pushed chart verifies once it is signed, and Helm still finds its newest version', async () => {
  await sh(`${helm} package ${join(root, 'charts/hanse')} --destination packaged`)
  const chart = join(out, `packaged/hanse-${HANSE_VERSION}.tgz`)
  const digest = await pushChart({ helm, chart, registry, isPlainHttp: true })
  await assert.rejects(sh(verifyChart), /no signatures found/)
  await signer.signPushed(`${registry}/charts/hanse@${digest}`)
  await sh(verifyChart)
  assert.ok((await sh(`${helm} show chart oci://${registry}/charts/hanse --plain-http`)).includes(HANSE_VERSION))
})

test('npm run release stops before it writes anything if cosign, the key or its password is missing', async () => {
  const release = `node ${join(root, 'scripts/release/run.mjs')} --out none`
  const older = join(out, 'older-cosign')
  writeFileSync(older, '#!/bin/sh\necho "GitVersion:    v3.0.2"\n', { mode: 0o755 })
  const cases = [
    [`${release} --sign-key cosign.key --cosign ./absent`, /--sign-key needs cosign 3.0.4 or newer/],
    [`${release} --sign-key cosign.key --cosign ${older}`, /--sign-key needs cosign 3.0.4 or newer/],
    [`${release} --cosign cosign`, /--cosign needs --sign-key/],
    [`${release} --sign-key ''`, /--sign-key names neither a file nor a KMS URI/],
    [`${release} --sign-key="$(cat cosign.key)"`, /--sign-key names neither a file nor a KMS URI/],
    [`${release} --sign-key env://ABSENT`, /cosign failed to sign with --sign-key/],
    [`COSIGN_PASSWORD=wrong ${release} --sign-key cosign.key`, /decryption failed\nhint: set COSIGN_PASSWORD/],
    [`env -u COSIGN_PASSWORD ${release} --sign-key cosign.key`, /\nhint: set COSIGN_PASSWORD/],
  ] as const
  const [, secret = ''] = readFileSync(join(out, 'cosign.key'), 'utf8').split('\n')
  for (const [command, message] of cases) {
    const output = await sh(`! ${command} 2>&1`)
    assert.match(output, message)
    assert.ok(!output.includes(secret) && !output.includes(PASSWORD), output)
  }
  assert.ok(!existsSync(join(out, 'none')))
})

test('neither signing nor verification has contacted a public service', () => {
  assert.deepEqual(outside, [])
})
