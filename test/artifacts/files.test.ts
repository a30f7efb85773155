/**
 * The files of a release work outside the checkout: the archives, the npm package, the chart and the checksums.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { root } from '../project/checkout.ts'
import { mentionViolations } from '../project/links.ts'

/** The script's exports, declared here because scripts are plain JavaScript without types. */
interface FilesScript {
  writeFiles(options: { out: string; helm: string; image: string }): Promise<{ chart: string; files: string[] }>
  writeChecksums(out: string, files: readonly string[]): Promise<string>
}
const { writeFiles, writeChecksums }: FilesScript = await import(join(root, 'scripts/release/files.mjs'))

const NAME = `hanse-${HANSE_VERSION}`
const IMAGE = `registry.example.com/mesh/hanse:${HANSE_VERSION}`
const { HANSE_HELM: helm = 'helm', HANSE_ACTIONLINT: actionlint = 'actionlint' } = process.env
/** The field `e_machine` of an ELF header. */
const ELF_MACHINES = { x64: 0x3e, arm64: 0xb7 }

const out = mkdtempSync(join(tmpdir(), 'hanse-artifacts-'))
after(() => rmSync(out, { recursive: true, force: true }))
const sh = (command: string): string => execFileSync('bash', ['-ec', command], { cwd: out, encoding: 'utf8' })
/** Runs a program without a Node in PATH. */
const bare = (command: string, first = ''): string =>
  sh(`mkdir -p tools; for t in uname dirname readlink mkdir; do ln -sf $(command -v $t) tools; done
    env -i HOME=${out} PATH=${first}${out}/tools ${command}`)

const { chart, files } = await writeFiles({ out, helm, image: IMAGE })
await writeChecksums(out, files)
sh(`for arch in x64 arm64; do mkdir $arch; tar -xzf ${NAME}-linux-$arch.tar.gz -C $arch; done; tar -xzf ${NAME}.tgz`)
const hanse = `${process.arch}/${NAME}/bin/hanse`

test('SHA256SUMS covers every file', () => {
  const checked = sh('sha256sum --check --strict SHA256SUMS').match(/^\S+(?=: OK$)/gm)
  const endings = ['-chart.tgz', '-linux-arm64.tar.gz', '-linux-x64.tar.gz', '-manual.tar.gz', '.cdx.json', '.tgz']
  assert.deepEqual(
    checked,
    endings.map((ending) => NAME + ending),
  )
})

test('each archive has the Node of its architecture, and every user can read it', () => {
  for (const [arch, machine] of Object.entries(ELF_MACHINES)) {
    const node = readFileSync(join(out, arch, NAME, `node_modules/node-linux-${arch}/bin/node`))
    assert.equal(node.readUInt16LE(18), machine, arch)
    assert.equal(sh(`find ${arch}/${NAME} ! -perm -o=r -o -name node ! -perm -o=x`), '')
  }
  assert.ok(bare(`${hanse} version`).includes(`Hanse v${HANSE_VERSION}\n`))
})

test('every copy of the chart installs the pushed image, unless global.image names another', () => {
  const imagesOf = (args: string) => [
    ...new Set(
      sh(`${helm} template consul ${args} --set global.tls.enabled=true`).match(/[\w./]*hanse:\d+\.\d+\.\d+/g),
    ),
  ]
  for (const copy of [chart, 'package/charts/hanse', `x64/${NAME}/charts/hanse`, `arm64/${NAME}/charts/hanse`]) {
    assert.deepEqual(imagesOf(`${copy} --set connectInject.enabled=true`), [IMAGE], copy)
  }
  assert.deepEqual(imagesOf(`${chart} --set global.image=mirror.example.com/hanse:1.2.3`), [
    'mirror.example.com/hanse:1.2.3',
  ])
})

test('hanse example lists and prints the examples, and no other file', () => {
  const examples = readdirSync(join(root, 'examples'))
  assert.deepEqual(
    bare(`${hanse} example`).match(/^\S+(?= +[A-Z])/gm),
    examples.map((file) => file.replace('.yaml', '')),
  )
  assert.deepEqual(readdirSync(join(out, 'package/examples')), examples)
  assert.equal(bare(`${hanse} example api`), readFileSync(join(root, 'examples/api.yaml'), 'utf8'))
  assert.match(sh(`! ${hanse} example ../charts/hanse/values 2>&1`), /^Unknown example .*: must be one of api, /)
})

test('the npm package and the archives contain every page and section that the program and the chart cite', () => {
  const cited = sh(
    `grep -rhoE '(^|[^[:alnum:]/._-])docs/[[:alnum:]/_-]+\\.(md|yaml|json)(#[[:alnum:]_-]+)?' package/lib package/charts package/examples`,
  )
  const citations = new Set(cited.match(/docs\/.*/g))
  assert.ok(citations.size > 20)
  const pages = sh('cd package; find docs -type f').trimEnd().split('\n')
  const shipped = new Map(pages.map((page) => [page, readFileSync(join(out, 'package', page), 'utf8')]))
  assert.deepEqual(mentionViolations(new Map([['release', [...citations].join('\n')]]), shipped), [])
  assert.deepEqual(
    [...citations].filter((each) => !shipped.has(each.replace(/#.*/, ''))),
    [],
  )
  for (const arch of Object.keys(ELF_MACHINES)) sh(`diff -r package/docs ${arch}/${NAME}/docs`)
  assert.match(bare(`${hanse} help docs/upgrading/data-formats.md`), /^#+ Releases and data formats\n/)
  assert.match(bare(`${hanse} help diagnose`), /hanse k8s check/)
})

test('the installed command searches the manual, and the release has the site', () => {
  assert.match(bare(`${hanse} help docs failover`), /^.*\n.*\n {2}hanse help docs\/guides\/failover\.md\n/)
  assert.match(sh(`tar -xzOf ${NAME}-manual.tar.gz ${NAME}-manual/docs/guides/failover.html`), /<h1/)
})

test('the npm package has every file that the manual copies from it', () => {
  const paths = sh(`grep -rhoP '/usr/local/lib/node_modules/hanse/\\K[\\w/.*-]+' package/docs`).trimEnd().split('\n')
  assert.ok(paths.length >= 3)
  sh(`cd package; ls ${paths.join(' ')}`)
})

test('npm installs the package alone, and it runs on the Node in PATH, also on macOS', () => {
  sh(`npm install --prefix mac --offline --no-audit --no-fund ./${NAME}.tgz`)
  assert.equal(sh("find mac -path '*node_modules/*' -name package.json"), 'mac/node_modules/hanse/package.json\n')
  assert.match(bare('mac/node_modules/.bin/hanse version 2>&1 || :'), /Node found: none in PATH/)

  // This machine's Node reports the platform of macOS.
  mkdirSync(join(out, 'darwin'))
  writeFileSync(join(out, 'darwin.cjs'), "Object.defineProperty(process, 'platform', { value: 'darwin' })")
  const node = `#!/bin/sh\nexec ${process.execPath} --require ${out}/darwin.cjs "$@"\n`
  writeFileSync(join(out, 'darwin/node'), node, { mode: 0o755 })
  writeFileSync(join(out, 'darwin/uname'), '#!/bin/sh\n[ "$1" = -s ] && echo Darwin || echo arm64\n', { mode: 0o755 })
  const onMac = (args: string) => bare(`mac/node_modules/.bin/hanse ${args}`, `${out}/darwin:`)
  assert.match(onMac('version'), /^Hanse v/m)
  for (const name of ['connect redirect-traffic', 'k8s pod-init', 'k8s redirector']) {
    assert.ok(onMac(`${name} 2>&1 || :`).startsWith(`Cannot run "${name}" on darwin: the command needs Linux\n`))
  }
})

test('npm run release rejects a registry with a scheme or credentials, and does not repeat it', () => {
  for (const registry of ['user:hunter2@registry.example.com', 'https://registry.example.com', 'mesh', '']) {
    const args = ['scripts/release/run.mjs', '--out', join(out, 'none'), `--registry=${registry}`]
    const { status, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
    assert.equal(status, 1)
    assert.match(stderr, /^cannot release: --registry must be HOST/)
    assert.doesNotMatch(stderr, /hunter2/)
  }
})

test('actionlint accepts the workflow', () => {
  assert.equal(sh(`${actionlint} ${join(root, '.github/workflows/ci.yaml')}`), '')
})
