/**
 * Decides what becomes of a release's `global.image` when `hanse k8s upgrade` changes the version. No I/O.
 */
import { compareVersions } from '#codec'
import { kubernetesError } from '#kubernetes'

const IMAGE_PATTERN = /^(?<repository>.*?)(?::(?<tag>[^/@:]*))?(?<digest>@.*)?$/s

/** The version in an image's tag; undefined if the tag is not just a version. */
export function versionOfImage(image: string): string | undefined {
  const tag = IMAGE_PATTERN.exec(image)?.groups?.tag ?? ''
  return /^\d+\.\d+\.\d+$/.test(tag) ? tag : undefined
}

/**
 * Returns the image of `version` in the repository of `image`.
 * @throws UPGRADE_REFUSED if that would be a downgrade, or would drop a digest or a tag of the user's own
 */
export function imageForVersion(image: string, version: string): string {
  const { repository, digest } = IMAGE_PATTERN.exec(image)?.groups ?? {}
  const pinned = versionOfImage(image)
  if (pinned === version) return image
  if (pinned !== undefined && digest === undefined && compareVersions(pinned, version) < 0)
    return `${repository}:${version}`
  throw kubernetesError('UPGRADE_REFUSED', {
    reason: `global.image is "${image}", from which the image of Hanse ${version} does not follow`,
    advice: `name the image, for example with -set global.image=${repository}:${version}`,
  })
}
