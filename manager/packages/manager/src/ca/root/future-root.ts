import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Rotation } from '@leastwise/membership/rotation/rotation-state.ts'
import type { ManagerComponents } from '../../ports/components.ts'

const REPORT_INTERVAL_MS = 60_000

/**
 * Returns a function that reports a rotation whose new root is not valid yet, at most once a minute. Either this clock
 * is behind, or a clock was far ahead at the start of the rotation. The manager cannot tell which, so it changes nothing.
 */
export function createFutureRootReporter({ now, announce }: Pick<ManagerComponents, 'announce' | 'now'>) {
  let reportedAt = -Infinity
  return (rotation: Rotation | null): void => {
    const root = rotation?.target?.root.certificate
    if (root === undefined || Math.abs(now() - reportedAt) < REPORT_INTERVAL_MS) return
    if (now() >= parseCertificate(root).notBefore) return
    reportedAt = now()
    announce({ event: 'root-rotation-delayed', code: 'TRUST_BUNDLE_ROOT_INVALID' })
  }
}
