/**
 * Tests a secondary whose settings or federation secret do not match its primary. `hanse k8s status` reports the
 * problem with a fix, and the datacenters federate once it is fixed. Both are installed from plain manifests, as GitOps
 * tools do.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { federated, Installation, merged, primaryValues, SECRET, secondaryValues } from './installation.ts'

let clusters: Clusters
let dc1: Installation
let dc2: Installation

/** Renders the chart's manifests, for kubectl to apply or delete. */
function manifests({ context }: Installation): string {
  return `helm template consul "$(hanse k8s chart)" --kube-version 1.30 --namespace consul --values ${context}.json`
}

function apply(installation: Installation, values: object): void {
  clusters.write(`${installation.context}.json`, values)
  clusters.sh(`${manifests(installation)} | ${installation.kubectl('apply --filename -')}`)
}

/** Waits until the secondary's status reports this problem with its federation secret, and this remedy. */
const named = (problem: RegExp, remedy: RegExp) =>
  clusters.until('the problem is named', 'hanse k8s status -context dc2 || true', (text) => {
    const said = text.split(/^(?=\S)/m).find((each) => /^PROBLEM .*the federation secret/.test(each)) ?? ''
    return problem.test(said) && remedy.test(said)
  })

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
})
after(() => {
  // There is no Helm release, so the shared cleanup would not find these objects.
  for (const each of [dc1, dc2])
    clusters.sh(`${manifests(each)} | ${each.kubectl('delete --ignore-not-found --filename -')}`)
  clusters.end()
})

test('two datacenters with the same name are rejected before anything is installed', () => {
  const federate =
    'hanse k8s federate -primary-context dc1 -secondary-context dc2 -secondary-datacenter dc1 -invite=false'
  assert.throws(
    () => clusters.sh(federate),
    /Nothing was installed:\ndc2: values: .* give each datacenter a unique name/,
  )
  assert.equal(clusters.sh('kubectl --context dc1 get namespace consul --ignore-not-found --output name'), '')
})

test('a secondary reports a federation secret with the CA of another federation', async () => {
  clusters.sh('kubectl --context dc1 create namespace consul')
  apply(dc1, primaryValues())
  await dc1.giveSecretTo(dc2)
  clusters.sh(dc1.kubectl('rollout status deployment/consul-mesh-gateway --timeout=100s'))
  clusters.sh('hanse tls ca create')
  const pem = (name: string) => readFileSync(join(clusters.folder, `consul-agent-${name}.pem`), 'base64')
  clusters.write('authority.json', { data: { caCert: pem('ca'), caKey: pem('ca-key') } })
  clusters.sh(dc2.kubectl(`patch secret ${SECRET} --patch-file authority.json`))
  apply(dc2, secondaryValues('dc2', dc2.apiUrl))
  await named(/use a different CA than the secret's caCert/, /export the Secret from the primary again/)
})

test("a secondary reports that it lacks the primary's ACLs and gossip encryption, and joins once they are enabled", async (t) => {
  const values = secondaryValues('dc2', dc2.apiUrl)
  await dc1.giveSecretTo(dc2)
  const open = {
    acls: { manageSystemACLs: false },
    gossipEncryption: { secretName: '', secretKey: '' },
  }
  apply(dc2, merged(values, { global: open }))
  await named(
    /gossip encryption is enabled only in the primary; ACLs are enabled only in the primary/,
    /use the same global\.gossipEncryption setting in both datacenters; use the same global\.acls\.manageSystemACLs setting in both datacenters/,
  )
  apply(dc2, values)
  await federated(clusters, [dc1, dc2], t, 'set alike')
  await clusters.until('nothing is wrong', 'hanse k8s status -context dc2', (text) =>
    /^ok +datacenter dc1: ok$/m.test(text),
  )
})
