/**
 * Extracts from the controller settings what is needed to register pods in the catalog.
 */
import type { HttpClient } from '#client'
import { ACLBindingRule } from '#codec'
import { type PodRegistrationSettings, SYSTEM_SERVICES } from '../registration/pod-authorization.ts'
import { applicationBindingRule, podBindingRule } from './acl-objects.ts'
import type { ControllerSettings } from './settings.ts'

/**
 * Returns the settings for registering pods. API gateway names are left out of the reserved service names, because
 * creating a Gateway must not deregister a service with the same name.
 *
 * @param client - must be able to read ACL objects
 */
export function podRegistrationSettingsOf(
  settings: ControllerSettings,
  client: () => HttpClient,
): PodRegistrationSettings {
  const { name, namespace, datacenter, acls, meshGateway, gateways } = settings
  const meshGateways = meshGateway.enabled ? [meshGateway.service] : []
  const podSelector = podBindingRule(settings).Selector
  return {
    name,
    namespace,
    reservedNames: [...SYSTEM_SERVICES, ...meshGateways, ...gateways.map((gateway) => gateway.name)],
    login: acls.manage
      ? { datacenter, rule: ACLBindingRule.of(applicationBindingRule(settings)), podSelector, client }
      : undefined,
  }
}
