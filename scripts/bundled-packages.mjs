/**
 * Describes the npm packages that are bundled into the release: their license texts, and a CycloneDX SBOM.
 *
 * A bundle hides its packages from vulnerability scanners, and their licenses require the notices to ship with the code.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { root } from './processes.mjs'

const PACKAGE_DIRECTORY = /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/
const LICENSE_FILE = /^(licen[cs]e|notice)(\.md|\.txt)?$/i
const COPYRIGHT_HEADER = /^\/\/ Copyright .*\n(?:\/\/.*\n)*/m
/** The descriptors that scripts/envoy-messages.mjs generates are bundled too, although no code of that package is. */
const ENVOY_API_NOTICE = `Envoy, xDS and Google API definitions (Apache-2.0)

The release contains protobuf descriptors generated from the .proto files of the Envoy project, the CNCF xDS API working
group and Google LLC, as distributed in @grpc/grpc-js-xds. The text of the Apache License 2.0 is in the file LICENSE.
`

/**
 * Groups the bundler's input files by npm package. Files outside node_modules are ignored.
 *
 * @param {string[]} inputs - absolute paths
 * @returns the packages, sorted by directory
 */
export function bundledPackages(inputs) {
  const files = inputs.map((file) => relative(root, file)).sort()
  const directoryOf = (file) => PACKAGE_DIRECTORY.exec(file)?.[0]
  return [...new Set(files.flatMap((file) => directoryOf(file) ?? []))].sort().map((directory) => {
    const { name, version, license } = JSON.parse(read(directory, 'package.json'))
    return { name, version, license, directory, files: files.filter((file) => directoryOf(file) === directory) }
  })
}

/** Returns the contents of LICENSES-OF-PACKAGES.txt. */
export function licenseTexts(packages) {
  const sections = packages.map((each) => `${each.name} ${each.version} (${each.license})\n\n${licenseText(each)}\n`)
  return [...sections, ENVOY_API_NOTICE].join('\n')
}

/** Returns a CycloneDX 1.5 document. It has no timestamp or serial number, so that builds are reproducible. */
export function cycloneDx(release, packages) {
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: component('application', release) },
    components: packages.map((each) => component('library', each)),
    dependencies: [{ ref: bomRef(release), dependsOn: packages.map(bomRef) }],
  }
}

function component(type, { name, version, license }) {
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
  return { type, 'bom-ref': bomRef({ name, version }), name, version, purl, licenses: [{ expression: license }] }
}

/** Uses the package's license files or, if it has none, the copyright headers of its bundled source files. */
function licenseText({ name, license, directory, files }) {
  const licenseFiles = readdirSync(join(root, directory)).filter((file) => LICENSE_FILE.test(file))
  const texts =
    licenseFiles.length > 0
      ? licenseFiles.map((file) => read(directory, file))
      : files.flatMap((file) => COPYRIGHT_HEADER.exec(read(file))?.[0].replace(/^\/\/ ?/gm, '') ?? [])
  // Some packages of the AWS SDK name this license only in package.json.
  if (texts.length === 0 && license === 'Apache-2.0')
    return 'The text of the Apache License 2.0 is in the file LICENSE.'
  if (texts.length === 0) throw new Error(`cannot bundle "${name}": it has no license file and no copyright header`)
  return [...new Set(texts.map((text) => text.trim()))].join('\n\n')
}

const bomRef = ({ name, version }) => `${name}@${version}`

const read = (...path) => readFileSync(join(root, ...path), 'utf8')
