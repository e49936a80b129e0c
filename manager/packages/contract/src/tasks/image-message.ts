/** The exact image that a worker has found for a tag. */
export interface ResolvedImage {
  /** The digest, as `sha256:HEX`. */
  readonly digest: string
  /** True if the image is not from a registry. `digest` is then the image's id, which only this engine knows. */
  readonly isLocal?: true
}

/**
 * Returns the status message with which a worker names the image of a service's task.
 *
 * @param reference - `NAME@sha256:HEX`, or the image's id in the engine.
 */
export const formatImageMessage = (reference: string): string =>
  reference.includes('@') ? `image ${reference.slice(reference.indexOf('@') + 1)}` : `local image ${reference}`

/** Returns the image that a status message names; null for any other message. */
export function parseImageMessage(message: string): ResolvedImage | null {
  const [, local, digest] = /^(local )?image (sha256:[\da-f]{64})$/.exec(message) ?? []
  return digest === undefined ? null : { digest, ...(local === undefined ? {} : { isLocal: true }) }
}
