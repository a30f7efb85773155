/**
 * A secondary that is set otherwise than its primary, or was given the Secret of another federation: `hanse k8s status` names it with
 * what to do, and once it is right the datacenters find each other. Both are installed as GitOps does it, by manifests alone.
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

/** What `helm install` would make, for kubectl to apply or delete. */
function manifests({ context }: Installation): string {
  return `helm template consul ./charts/hanse --kube-version 1.30 --namespace consul --values ${context}.json`
}

function apply(installation: Installation, values: object): void {
  clusters.write(`${installation.context}.json`, values)
  clusters.sh(`${manifests(installation)} | ${installation.kubectl('apply --filename -')}`)
}

/** Until the status of the secondary names a problem of its federation secret, with a remedy. */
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
  // No release of Helm tells later what belongs to it.
  for (const each of [dc1, dc2])
    clusters.sh(`${manifests(each)} | ${each.kubectl('delete --ignore-not-found --filename -')}`)
  clusters.end()
})

test('two datacenters of one name are refused before anything is installed', () => {
  const federate = 'hanse k8s federate -primary-context dc1 -secondary-context dc2 -secondary-datacenter dc1'
  assert.throws(
    () => clusters.sh(federate),
    /Nothing was installed:\ndc2: values: .* give each datacenter a unique name/,
  )
  assert.equal(clusters.sh('kubectl --context dc1 get namespace consul --ignore-not-found --output name'), '')
})

test('a secondary with the authority of another federation says so', async () => {
  clusters.sh('kubectl --context dc1 create namespace consul')
  apply(dc1, primaryValues())
  await dc1.giveSecretTo(dc2)
  clusters.sh(dc1.kubectl('rollout status deployment/consul-mesh-gateway --timeout=100s'))
  clusters.sh('hanse tls ca create')
  const pem = (name: string) => readFileSync(join(clusters.folder, `consul-agent-${name}.pem`), 'base64')
  clusters.write('authority.json', { data: { caCert: pem('ca'), caKey: pem('ca-key') } })
  clusters.sh(dc2.kubectl(`patch secret ${SECRET} --patch-file authority.json`))
  apply(dc2, secondaryValues('dc2', dc2.apiUrl))
  await named(/have another certificate authority than its caCert/, /export the Secret from the primary anew/)
})

test('a secondary without the access control and encrypted gossip of its primary says so, and joins once it has them', async (t) => {
  const values = secondaryValues('dc2', dc2.apiUrl)
  await dc1.giveSecretTo(dc2)
  const open = {
    acls: { manageSystemACLs: false },
    gossipEncryption: { secretName: '', secretKey: '' },
  }
  apply(dc2, merged(values, { global: open }))
  await named(
    /gossip is encrypted only in the primary; access control is on only in the primary/,
    /set global\.gossipEncryption alike in both; set global\.acls\.manageSystemACLs alike in both/,
  )
  apply(dc2, values)
  await federated(clusters, [dc1, dc2], t, 'set alike')
  const status = await clusters.until('nothing is wrong', 'hanse k8s status -context dc2')
  assert.match(status, /^ok +datacenter dc1: ok$/m)
})
