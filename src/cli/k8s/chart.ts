/**
 * `hanse k8s chart`: prints the path of the bundled Helm chart.
 */
import type { Command } from '../command.ts'
import { BUNDLED_CHART_PATH } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s chart',
  help: `Prints the directory of the Helm chart that comes with this version of Hanse, for use with Helm:

  hanse k8s values > values.yaml
  helm install consul "$(hanse k8s chart)" --create-namespace --namespace consul --values values.yaml

In the chart, TLS, ACLs, gossip encryption and namespaces are off unless they are set. "hanse k8s values" turns them on.`,
  flags: {},
  async run({ print }) {
    print(BUNDLED_CHART_PATH)
    return 0
  },
}
