/** This release opens the data directories, snapshots and backups of earlier releases without losing data. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { startMockVault } from '../support/mock-vault.ts'
import { HANSE, Programs } from '../support/programs.ts'
import { assertRolesAreAdopted } from './cluster-data.ts'
import { fill, shown } from './everything.ts'
import { installationsOf } from './installations.ts'
import { RELEASES, type Release, releasedProgram, SINCE_0_3, SINCE_0_5, SINCE_0_6, supportsEnvoy } from './released.ts'
import { Place } from './server.ts'
import { missing } from './whole.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-releases-'))
const programs = new Programs()
after(async () => {
  await programs.stop()
  rmSync(folder, { recursive: true, force: true })
})

/** Polls, because the agent syncs its own services to the catalog shortly after it starts serving. */
const isWhole = (place: Place, release: Release, before: ReadonlyMap<string, unknown>) =>
  eventually(
    'all data is present',
    async () => assert.deepEqual(missing(before, await shown(place.client, release)), []),
    {
      timeoutMs: 15_000,
      pollMs: 250,
    },
  )

/**
 * Pairs each installation with each provider of the mesh CA that it has. Vault needs no second run without a generation,
 * and the short form tries it only with the previous release.
 */
const withProviders = (releases: readonly Release[]) =>
  installationsOf(releases).flatMap((each) =>
    (SINCE_0_5.includes(each.release) && each.defaults && (LONG || each.isRolling)
      ? ['consul', 'vault']
      : ['consul']
    ).map((provider) => ({
      ...each,
      provider,
    })),
  )

const caSettings = async (context: TestContext, provider: string) =>
  provider === 'vault' ? { connect: (await startMockVault(context)).connect } : {}

/** A stored intermediate is of use only if the server also has its key. */
async function assertSigns({ client }: Place, Provider: string): Promise<void> {
  assert.partialDeepStrictEqual(await client.json('GET', '/v1/connect/ca/configuration'), { Provider })
  await eventually('the CA signs', () => client.expect('GET', '/v1/agent/connect/ca/leaf/shop'))
}

for (const { release, defaults, name, isRolling, provider } of withProviders(RELEASES)) {
  test(`all data of a server of ${name} and the CA provider ${provider} survives an upgrade, and a restore from its snapshot`, async (context) => {
    const settings = await caSettings(context, provider)
    const place = await Place.make(join(folder, `data-${release}-${defaults}-${provider}`), settings, defaults)
    const earlier = await place.start(programs, `a server of ${release}`, releasedProgram(release))
    await fill(place.client, release)
    const before = await shown(place.client, release)
    if (supportsEnvoy(release)) assert.match(JSON.stringify(before.get('/v1/health/connect/shop')), /"240\.0\.0\.\d+"/)
    if (SINCE_0_6.includes(release)) assert.match(JSON.stringify(before.get('/v1/connect/intentions/blocks')), /stolen/)
    const { body: snapshot } = await place.client.request('GET', '/v1/snapshot')
    await earlier.stop()

    const current = await place.start(programs, 'a server of this release', HANSE)
    await isWhole(place, release, before)
    await assertSigns(place, provider)
    await current.stop()
    if (isRolling) {
      const rolledBack = await place.start(programs, 'the earlier release again', releasedProgram(release))
      await isWhole(place, release, before)
      await rolledBack.stop()
    }

    // The agent's own services are in its data directory and not in the snapshot, so only the store is lost.
    rmSync(join(place.directory, 'data', 'store'), { recursive: true })
    const restored = await place.start(programs, 'a server of this release without its store', HANSE)
    assert.notDeepEqual(missing(before, await shown(place.client, release)), [])
    const { status, body } = await place.client.request('PUT', '/v1/snapshot', { body: snapshot })
    assert.equal(status, 200, body.toString())
    await isWhole(place, release, before)
    await assertSigns(place, provider)
    if (SINCE_0_5.includes(release)) await assertRolesAreAdopted(place.client)
    await restored.stop()
  })
}

for (const { release, defaults, name, provider } of withProviders(SINCE_0_3)) {
  test(`this release rebuilds a lost server of ${name} and the CA provider ${provider}, with all its data and settings, from a scheduled backup`, async (context) => {
    const at = (file: string) => join(folder, `backup-${release}-${defaults}-${provider}-${file}`)
    const recipient = execFileSync(releasedProgram(release), ['snapshot', 'keygen', at('key')], { encoding: 'utf8' })
    const backup = { recipients: [recipient.trim()], interval: '1s', directory: at('backups') }
    const place = await Place.make(at('server'), { backup, ...(await caSettings(context, provider)) }, defaults)
    const earlier = await place.start(programs, `a server of ${release}`, releasedProgram(release))
    await fill(place.client, release)
    const before = await shown(place.client, release)
    // The next backup may have begun before the last write.
    const seen = earlier.output.length
    await eventually('two backups follow', () => earlier.output.slice(seen).split('backup written').length > 2)
    await earlier.stop('SIGKILL')
    rmSync(place.directory, { recursive: true })

    const flags = ['-config-dir', at('config')]
    const { code, output } = await programs.hanse(['snapshot', 'rebuild', ...flags, at('key'), backup.directory])
    assert.equal(code, 0, output)
    await place.start(programs, 'the rebuilt server', HANSE, flags)
    await isWhole(place, release, before)
    await assertSigns(place, provider)
  })
}
