import { isPem, type Policy } from '../../admit/policy.ts'
import { refusedWorkWarnings, replacedDigestWarnings } from '../../publish/warnings.ts'
import { changedWorkWarnings, revokedWorkWarnings } from '../../publish/work-warnings.ts'
import { openImageKey } from '../images/image-key.ts'
import { clockWarnings, type Desk } from '../publications/edition.ts'
import type { Publication } from '../publications/publication.ts'

export function emitTrustWarning(message: string): void {
  process.emitWarning(message, { code: 'LEASTWISE_TRUST' })
}

/** Returns a warning for each key of a policy that cannot sign an image. */
export const unusableKeyWarnings = ({ rules }: Policy, now: number): readonly string[] =>
  rules
    .flatMap(({ signers }) => signers.filter(isPem))
    .flatMap((pem) => {
      try {
        // The result is not needed. This throws for a key that is unreadable or weak.
        openImageKey(pem, now)
        return []
      } catch (error) {
        return [`${(error as Error).message}; nodes refuse the images of its rule`]
      }
    })

/** Yields the warnings about what a new publication has changed. `desk.published` is the one before it, if any. */
export function* changeWarnings({ top }: Publication, desk: Desk): Generator<string> {
  const before = desk.published?.top ?? top
  yield* clockWarnings(desk)
  yield* refusedWorkWarnings(top, before, desk.now)
  yield* changedWorkWarnings(top, before)
  yield* revokedWorkWarnings(top, before)
  yield* replacedDigestWarnings(top, before)
}
