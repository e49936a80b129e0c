import { ClusterError, type IssueFrom } from '@leastwise/contract'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { ExternalRootKeyAccess } from '../../ports/root-signer.ts'

/**
 * Refuses to start a manager whose settings for the root key do not match the log.
 *
 * @throws ClusterError `EXTERNAL_CA_NEEDED` or `EXTERNAL_CA_DIFFERS`.
 */
export function checkRootSettingsMatchLog(
  { roots: [root] }: FoundedAuthority,
  { externalCa: settings, rootSigner, issueFrom }: ExternalRootKeyAccess & { readonly issueFrom: IssueFrom },
): void {
  if (settings === null) {
    // Without an external CA, a manager may start in three cases. First, the log has the root key; an HSM may then be
    // configured for the next root only. Second, the manager has a root signer. Third, the manager issues from an
    // intermediate; another manager with the root key then signs everything else.
    if (root.privateKey !== null || rootSigner !== null || issueFrom === 'intermediate') return
    throw new ClusterError(
      'EXTERNAL_CA_NEEDED',
      'the key of this cluster is elsewhere; start the manager with --external-ca, --hsm-library or --root-key-file and what goes with it, or with --issue-from intermediate',
    )
  }
  if (root.privateKey !== null && settings.forNextRoot === true) return
  if (root.privateKey !== null)
    throw new ClusterError(
      'EXTERNAL_CA_DIFFERS',
      'this cluster holds its key itself; start the manager without --external-ca, or with --external-ca-for-next-root to move there',
    )
  const { root: named = null } = settings
  if (
    named !== null &&
    parseCertificate(pemInFile('certificate', named, 'the file of the root')).pem !==
      parseCertificate(root.certificate).pem
  )
    throw new ClusterError(
      'EXTERNAL_CA_DIFFERS',
      'this cluster was founded on another root than --external-ca-root names; name its own, or leave the option out',
    )
}
