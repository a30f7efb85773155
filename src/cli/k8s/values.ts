/**
 * `hanse k8s values`: prints the Helm values of a new installation.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { Command } from '../command.ts'
import { BUNDLED_CHART_PATH, checkIgnoredDefaultsFlag, IGNORED_DEFAULTS_FLAG } from '../k8s-flags.ts'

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

export const command: Command = {
  name: 'k8s values',
  help: `Prints a values file for a new installation with Helm, Argo CD or Flux. Its comments say where the chart and the image are.
The values turn on TLS, ACLs, gossip encryption and namespaces. Save the file, because every upgrade needs them again.
Like "hanse k8s install", it allows audit mode and port exceptions. For an installed release, use "hanse k8s upgrade".`,
  flags: IGNORED_DEFAULTS_FLAG,
  async run({ flags, print }) {
    checkIgnoredDefaultsFlag(flags)
    const { newInstallationValues } = await import('#k8s-commands')
    const values = newInstallationValues('dc1')
    print(`${await describeChart()}
# global.datacenter must be unique in a federation, and cannot be changed later.
# TLS, ACLs, gossip encryption and namespaces are off unless they are set: see docs/reference/switches.md`)
    print(stringify(values).trimEnd())
    return 0
  },
}
