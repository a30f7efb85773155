/**
 * Tests which pods redirect their queries for mesh names, and what reaches the redirector.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger } from '#base'
import { checkTransparency } from '../../k8s-commands/testing/commands-fixture.ts'
import { redirectPodTraffic } from '../node/redirector.ts'
import { inject, NO_SERVERS } from './admission.ts'
import { ANNOTATION_PREFIX } from './annotations.ts'
import { InjectionSettings } from './injection-settings.ts'

const FLAGS = ['-redirect-dns=consul,clusterset.local', '-dns-server=fd00::53']

async function redirected(byDefault: boolean, annotation = '', domains = ['consul', 'clusterset.local']) {
  const dnsRedirection = { byDefault, domains }
  const metadata = { name: 'web', uid: 'u', annotations: { [`${ANNOTATION_PREFIX}consul-dns`]: annotation } }
  const spec = { nodeName: 'n1', containers: [{ name: 'web' }] }
  const { injected, warnings } = inject(
    { metadata, spec },
    {
      settings: InjectionSettings.of({ transparentProxy: true, dnsRedirection }),
      servers: () => ({ httpAddress: '', grpcAddress: '', caPem: '', authMethod: '', dnsAddress: 'fd00::53' }),
      labelsOf: () => ({}),
    },
  )
  const flags: string[] = []
  await redirectPodTraffic('default/web', {
    api: { get: async () => injected as never },
    node: 'n1',
    networkOf: () => ({ path: '/net', close: () => undefined }),
    async redirect(_, words) {
      flags.push(...words)
      return {}
    },
    log: silentLogger,
  })
  return [...flags, ...warnings].filter((text) => text.includes('dns'))
}

test('the annotation overrides dns.enableRedirection', async () => {
  assert.deepEqual(await redirected(false), [])
  assert.deepEqual(await redirected(true), FLAGS)
  assert.deepEqual(await redirected(false, 'true'), FLAGS)
  assert.deepEqual(await redirected(true, 'false'), [])
  await assert.rejects(redirected(true, 'yes'), { code: 'ANNOTATION_INVALID' })
})

test('a release without a DNS Service only warns, even about an invalid annotation', async () => {
  for (const value of ['true', 'yes'])
    assert.match((await redirected(false, value, [])).join(), /^annotation .* requires dns.enabled/)
})

test('one warning names the pods without the rules or with an earlier DNS Service IP', () => {
  const settingsOf = (byDefault: boolean, transparentProxy = true) =>
    InjectionSettings.of({ transparentProxy, dnsRedirection: { byDefault, domains: ['consul'] } })
  const now = settingsOf(true)
  const pod = (name: string, settings = now, dnsAddress = '10.0.0.1', annotations = {}) =>
    inject(
      { metadata: { name, namespace: 'n', annotations }, spec: { containers: [{ name }] } },
      { settings, servers: () => ({ ...NO_SERVERS, dnsAddress }), labelsOf: () => ({}) },
    ).injected
  const pods = [
    pod('current'),
    pod('opted-out', now, '', { [`${ANNOTATION_PREFIX}consul-dns`]: 'false' }),
    pod('explicit', settingsOf(true, false)),
    pod('earlier', settingsOf(false)),
    pod('moved', now, '10.0.0.10'),
  ]
  const named = (address?: string) =>
    checkTransparency(pods, () => [], now, address).flatMap(({ text }) => /^mesh names.*\((.*)\)/.exec(text)?.[1] ?? [])
  assert.deepEqual(named('10.0.0.1'), ['n/earlier, n/moved'])
  assert.deepEqual(named(), [])
})
