/** Qualified service names. They are defined in base/, because the wire codec and the ACL rules need them too. */
export {
  DEFAULT_NAMESPACE,
  isNamespaceName,
  isNamespaceWildcard,
  isWildcardName,
  NAMESPACE_SEPARATOR,
  type NamespacedName,
  namespaceWildcard,
  parseNamespaceWildcard,
  qualifiedName,
  splitQualifiedName,
} from '#base'
