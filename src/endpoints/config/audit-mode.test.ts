/**
 * Tests which sidecars and upstreams audit mode affects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ConnectProxyConfig,
  FederatedKubernetesService,
  FederationMember,
  FederationState,
  NamespacePolicy,
  NodeService,
} from '#codec'
import { decodeEntryValue, normalizeEntry } from '#mesh'
import { withState } from '../../state/testing/test-state.ts'
import { readSidecarIntentions } from './audit-mode.ts'
import { callableDestinationPredicate } from './callable-destinations.ts'

test('audit mode applies only to pods whose namespace and name agree', () =>
  withState(async (state) => {
    await state.write((tx) => tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'default', Audit: true })))
    const isOpen = (DestinationServiceName: string, namespace: string) => {
      const proxy = NodeService.of({
        Meta: { 'k8s-namespace': namespace },
        Proxy: ConnectProxyConfig.of({ DestinationServiceName }),
      })
      return state.read((tx) => readSidecarIntentions(tx, proxy, false)).value.length > 0
    }
    assert.deepEqual(
      [isOpen('web', 'default'), isOpen('machine', ''), isOpen('bank_db', 'default')],
      [true, false, false],
    )
  }))

test('audited services of all datacenters are upstreams, unless an explicit intention denies the caller', () =>
  withState(async (state) => {
    await state.write((tx) => {
      tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Audit: true }))
      const KubernetesServices = [FederatedKubernetesService.of({ Service: 'far_api', Audit: true })]
      tx.putFederationState(FederationState.of({ Datacenter: 'dc2', KubernetesServices }))
      for (const Name of ['*', 'shop_vault'])
        tx.putConfigEntry(
          normalizeEntry(
            decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: '*', Action: 'deny' }] }),
          ),
        )
    })
    const query = { source: 'shop_web', datacenter: 'dc1', defaultAllow: false }
    const names = ['shop_api', 'shop_vault', 'far_api', 'bank_db']
    assert.deepEqual(state.read((tx) => names.filter(callableDestinationPredicate(tx, query))).value, [
      'shop_api',
      'far_api',
    ])
  }))

test("an invited datacenter's audit mode lifts the primary's mesh-wide deny only with a grant", () =>
  withState(async (state) => {
    const proxy = NodeService.of({
      Meta: { 'k8s-namespace': 'shop' },
      Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'shop_api' }),
    })
    const actionWith = async (Primary: string, ...ConfigWritePrefixes: string[]) => {
      const member = { Datacenter: state.datacenter, Status: 'active', JoinedBy: 'invitation', ConfigWritePrefixes }
      const Members = [FederationMember.of(member)]
      await state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary, Members })))
      return state.read((tx) => readSidecarIntentions(tx, proxy, false)).value[0]?.Action
    }
    await state.write((tx) => tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Audit: true })))
    assert.equal(await actionWith('hub'), 'allow')
    const deny = { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] }
    await state.write((tx) => tx.putConfigEntry(normalizeEntry(decodeEntryValue(deny))))
    assert.equal(await actionWith('hub', 'bank_'), 'deny')
    assert.equal(await actionWith('hub', 'shop_'), 'allow')
    assert.equal(await actionWith(state.datacenter), 'allow')
  }))
