/**
 * `hanse k8s values`: prints the Helm values of a new installation.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parse } from 'yaml'
import { NEWEST_DEFAULTS, resolveDefaults } from '#base'
import type { Command } from '../command.ts'
import { BUNDLED_CHART_PATH } from '../k8s-flags.ts'

/** Comment lines that say where the chart and its image are. A value would keep the image at this version in later upgrades. */
async function describeChart(): Promise<string> {
  const { version, annotations } = parse(await readFile(join(BUNDLED_CHART_PATH, 'Chart.yaml'), 'utf8'))
  const image: string | undefined = annotations?.['hanse/image']
  if (image === undefined) {
    return `# Chart: "hanse k8s chart" prints its path. This build was pushed to no registry.
# Image: hanse:${version}. Unless the nodes have it, set global.image: see docs/get-started/install.md#the-image`
  }
  return `# Chart: oci://${image.slice(0, image.lastIndexOf('/'))}/charts/hanse, version ${version}, or the path that "hanse k8s chart" prints
# Image: ${image}, which is that chart's default`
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
    // The chart rejects both features without qualified names.
    const { qualifiedNames } = resolveDefaults(generation)
    print(`${await describeChart()}
global:
  name: consul
  # Must be unique in a federation, and cannot be changed later.
  datacenter: dc1
  # Upgrades keep this generation. See docs/reference/compatibility.md#generations-of-defaults
  defaults: "${generation}"`)
    if (qualifiedNames) {
      print(`connectInject:
  # Let running applications join the mesh step by step. See docs/guides/adopt.md
  allowAuditMode: true
  allowPortExceptions: true`)
    }
    return 0
  },
}
