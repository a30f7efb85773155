/**
 * Writes the files of a release except its image: the npm package, the archives, the chart, the SBOM, the manual's
 * site and the checksums.
 */
import { createHash } from 'node:crypto'
import { copyFileSync, createReadStream, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { buildRelease } from '../build.mjs'
import { root } from '../processes.mjs'
import { writeArchive } from './archive.mjs'
import { ARCHITECTURES, inTemporaryFolder, succeed } from './steps.mjs'

/** The chart's helper `hanse.image` reads this. A value would survive `helm upgrade --reuse-values`, and keep the old image. */
const IMAGE_ANNOTATION = 'hanse/image'

/**
 * @param {{ out: string, helm: string, image?: string, architectures?: typeof ARCHITECTURES }} options - `image`
 *   becomes the default of every copy of the chart
 * @returns {Promise<{ chart: string, files: string[] }>} the paths of the packaged chart, and of all files
 */
export async function writeFiles({ out, helm, image, architectures = ARCHITECTURES }) {
  return await inTemporaryFolder(async (release) => {
    await buildRelease(release)
    const { name, version } = JSON.parse(readFileSync(join(release, 'package.json'), 'utf8'))
    const [npmPackage, chart, sbom] = ['.tgz', '-chart.tgz', '.cdx.json'].map((end) =>
      join(out, `${name}-${version}${end}`),
    )
    const chartSource = join(release, 'charts', 'hanse')
    if (image !== undefined) await annotate(join(chartSource, 'Chart.yaml'), image)
    // Helm and npm choose the same file name.
    await inTemporaryFolder(async (folder) => {
      await succeed(helm, ['package', chartSource, '--destination', folder])
      copyFileSync(join(folder, basename(npmPackage)), chart)
    })
    await succeed('npm', ['pack', release, '--pack-destination', out])
    copyFileSync(join(release, 'sbom.cdx.json'), sbom)
    const archives = await Promise.all(architectures.map(({ node }) => writeArchive(release, node, out)))
    return { chart, files: [npmPackage, ...archives, chart, sbom, await writeSite(`${name}-${version}-manual`, out)] }
  })
}

/** Writes the manual's site as an archive. @returns {Promise<string>} its path */
async function writeSite(folder, out) {
  const archive = join(out, `${folder}.tar.gz`)
  await inTemporaryFolder(async (staging) => {
    await succeed(join(root, 'scripts/node.sh'), [join(root, 'site/build.mjs'), '--out', join(staging, folder)])
    await succeed('tar', ['--owner=0', '--group=0', '-czf', archive, '-C', staging, folder])
  })
  return archive
}

/** Pushes the packaged chart to REGISTRY/charts. @returns {Promise<string>} its digest */
export async function pushChart({ helm, chart, registry, isPlainHttp }) {
  const flags = isPlainHttp ? ['--plain-http'] : []
  const output = await succeed(helm, ['push', chart, `oci://${registry}/charts`, ...flags])
  const digest = /^Digest: (sha256:[0-9a-f]{64})$/m.exec(output)?.[1]
  if (digest === undefined) throw new Error(`"helm push" printed no digest:\n${output.trim()}`)
  return digest
}

/** Writes SHA256SUMS in the format of `sha256sum`. @returns {Promise<string>} its path */
export async function writeChecksums(out, files) {
  let text = ''
  for (const file of files.toSorted()) {
    const hash = createHash('sha256')
    for await (const chunk of createReadStream(file)) hash.update(chunk)
    text += `${hash.digest('hex')}  ${basename(file)}\n`
  }
  const path = join(out, 'SHA256SUMS')
  writeFileSync(path, text)
  return path
}

async function annotate(file, image) {
  const { parseDocument } = await import('yaml')
  const chart = parseDocument(readFileSync(file, 'utf8'))
  chart.setIn(['annotations', IMAGE_ANNOTATION], image)
  writeFileSync(file, chart.toString({ lineWidth: 0 }))
}
