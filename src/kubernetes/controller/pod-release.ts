/**
 * Extracts from the controller settings what is needed to register pods in the catalog.
 */
import type { HttpClient } from '#client'
import { ACLBindingRule } from '#codec'
import { type PodRegistrationSettings, SYSTEM_SERVICE_NAMES } from '../registration/pod-authorization.ts'
import { podBindingRule, serviceAccountBindingRule } from './acl/acl-objects.ts'
import type { ControllerSettings } from './settings.ts'

/**
 * The service names that pods may not register. API gateway names are left out, because creating a Gateway must not
 * deregister a service with the same name.
 */
export const reservedServiceNames = ({ meshGateway, gateways }: ControllerSettings): readonly string[] => [
  ...SYSTEM_SERVICE_NAMES,
  ...(meshGateway.enabled ? [meshGateway.service] : []),
  ...gateways.map(({ name }) => name),
]

/**
 * Returns the settings for registering pods.
 *
 * @param client - must be able to read ACL objects
 */
export function buildPodRegistrationSettings(
  settings: ControllerSettings,
  client: () => HttpClient,
): PodRegistrationSettings {
  const { name, namespace, datacenter, acls } = settings
  const podSelector = podBindingRule(settings).Selector
  return {
    name,
    namespace,
    reservedNames: reservedServiceNames(settings),
    login: acls.manage
      ? { datacenter, rule: ACLBindingRule.of(serviceAccountBindingRule(settings)), podSelector, client }
      : undefined,
  }
}
