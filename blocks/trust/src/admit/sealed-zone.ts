import { findSecret } from '../sealed/sealed-targets.ts'
import type { Repository } from '../verify/repository.ts'
import { type ExactFields, settingsOf } from './exact-fields.ts'
import { parseImage } from './image-reference.ts'
import type { Permissions } from './permissions.ts'
import { type NamedStatement, signedWorkOf, workKey } from './signed-work.ts'
import type { Statement } from './statement.ts'

// Work without a zone may run in each zone. These rules keep it away from what belongs to a zone's sealed secrets.

const sealedWorkOf = (repository: Repository, zone: string): readonly NamedStatement[] => [
  ...(signedWorkOf(repository).sealedByZone.get(zone) ?? []),
]

const imageNameOf = ({ name, statement }: NamedStatement): string | undefined =>
  statement.kind === 'image' ? parseImage(statement.image ?? name)?.name : undefined

/** Whether two signatures are about the same function, the same command, or tags of the same image. */
const isSameCode = (one: NamedStatement, other: NamedStatement): boolean =>
  one.statement.kind === 'image'
    ? imageNameOf(one) === imageNameOf(other)
    : workKey(one.statement) === workKey(other.statement)

/**
 * Returns the names under which a task asks for a plain value, although they are sealed in the zone. That covers the
 * names of secrets and of files. A file that is signed for this zone with exactly this plain secret is left out.
 *
 * @param work - The name under which the task is signed, and the statements of its signers.
 */
export function listPlainUnderSealedNames(
  repository: Repository,
  { wants, fields }: { readonly wants: Permissions; readonly fields?: ExactFields },
  { name, statements }: { readonly name: string; readonly statements: readonly Statement[] },
  zone: string,
): readonly string[] {
  const { sealed: _, ...plain } = fields ?? {}
  const isSignedForZone = (subject: string): boolean =>
    statements.some((one) => one.zone === zone && settingsOf(one.exact).some((each) => each.subject === subject))
  const asked = [{ wants }, ...settingsOf(plain).filter(({ subject }) => !isSignedForZone(subject))]
  const sealedFiles = sealedWorkOf(repository, zone)
    .filter((other) => statements.some((statement) => isSameCode({ name, statement }, other)))
    .flatMap(({ statement }) => Object.keys(statement.exact?.sealed ?? {}))
  const isSealed = (one: string): boolean =>
    sealedFiles.includes(one) || findSecret(repository.targets.metadata, zone, one) !== null
  return [...new Set(asked.flatMap((one) => one.wants?.['secrets'] ?? []))].filter(
    (one) => isSealed(one) || isSealed(one.replace(/\.(?:next|previous)$/, '')),
  )
}

/**
 * Whether admitted work must not share anything with a service, such as its volumes or its user. That is so if the
 * service has sealed secrets in the node's zone, and the work is not signed for that zone.
 *
 * A service has sealed secrets if such work is signed with it in the field `service`, or under its name. If no image is
 * signed for the service, it also has them if the same image is signed with sealed secrets for any service.
 *
 * @param name - The `name` from the verdict of {@link admit}.
 * @param former - An image with sealed secrets that has run as the service, with the name of its signature. The work
 *   must then be signed for the zone. It must also be signed for the service or under that name, or be another tag of
 *   that image with the same command.
 */
export function isBarredFromService(
  repository: Repository,
  name: string,
  service: string,
  zone: string,
  former?: { readonly name: string; readonly image: string; readonly command: readonly string[] },
): boolean {
  const { byName, imagesByService } = signedWorkOf(repository)
  const own = [...(byName.get(name) ?? [])]
  const isForZone = own.length > 0 && own.every((statement) => statement.zone === zone)
  if (former !== undefined) {
    const isSuccessor = (statement: Statement): boolean =>
      [statement.exact?.service, name].includes(service) ||
      name === former.name ||
      (imageNameOf({ name, statement }) === former.image &&
        workKey(statement) === workKey({ kind: 'image', command: former.command }))
    return !(isForZone && own.every(isSuccessor))
  }
  if (isForZone) return false
  const isOwnImage = (other: NamedStatement): boolean =>
    other.statement.kind === 'image' && own.some((statement) => isSameCode(other, { name, statement }))
  return sealedWorkOf(repository, zone).some((other) => {
    const signed = other.statement.exact?.service
    if (signed !== undefined) return signed === service
    return other.name === service || (isOwnImage(other) && !imagesByService.has(service))
  })
}
