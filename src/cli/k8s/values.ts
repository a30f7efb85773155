/**
 * `hanse k8s values`: prints the Helm values of a new installation.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { NEWEST_DEFAULTS } from '#base'
import type { Command } from '../command.ts'
import { BUNDLED_CHART_PATH } from '../k8s-flags.ts'

/** Comment lines that say where the chart and its image are. A value would keep the image at this version in later upgrades. */
async function describeChart(): Promise<string> {
  const { version, annotations } = parse(await readFile(join(BUNDLED_CHART_PATH, 'Chart.yaml'), 'utf8'))
  const image: string | undefined = annotations?.['hanse/image']
  if (image === undefined) {
    return `# Chart: "hanse k8s chart" prints its path. This build was pushed to no registry.
# Image: hanse:${version}. Unless the nodes have it, set global.image: see docs/reference/release-artifacts.md#the-image`
  }
  return `# Chart: oci://${image.slice(0, image.lastIndexOf('/'))}/charts/hanse, version ${version}, or the path that "hanse k8s chart" prints
# Image: ${image}, which is that chart's default`
}

function withoutEmptySections(values: object): object | undefined {
  const entries = Object.entries(values)
    .map(([key, value]) => [key, value?.constructor === Object ? withoutEmptySections(value) : value])
    .filter(([, value]) => value !== undefined)
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

export const command: Command = {
  name: 'k8s values',
  help: `Prints a values file for a new installation with Helm, Argo CD or Flux. Its comments say where the chart and the image are.
The values follow the newest generation of defaults, so later versions print a later one, unless -defaults pins it. Save the
file: it records the generation. Like "hanse k8s install", it allows audit mode and port exceptions.
For an installed release, use "hanse k8s upgrade", which keeps its generation.`,
  flags: {
    defaults: { kind: 'string', value: 'generation', help: 'Generation of defaults (default: the newest)' },
  },
  async run({ flags, print }) {
    const generation = flags.string('defaults') || NEWEST_DEFAULTS
    const { newInstallationValues } = await import('#k8s-commands')
    const values = withoutEmptySections(newInstallationValues('dc1', generation))
    print(`${await describeChart()}
# global.datacenter must be unique in a federation, and cannot be changed later.
# Upgrades keep global.defaults: see docs/upgrading/generations.md`)
    print(stringify(values).trimEnd())
    return 0
  },
}
