import type { Repository } from '../verify/repository.ts'
import { parseImage } from './image-reference.ts'
import { signedWorkOf, workKey } from './signed-work.ts'

/**
 * Whether an admitted image may use the resources of a service, such as its host name and ports. A manager chooses the
 * service of a task, so the name of the service alone proves nothing.
 *
 * - If any image is signed with this service in the field `service`, only such images are accepted, and an image that
 *   is signed under the name of the service.
 * - Otherwise, if an image is signed under the name of the service, that image is accepted. So are its other signed
 *   tags with the same command.
 * - If no signature of an image mentions the service, every admitted image is accepted.
 *
 * @param work - The `name` from the verdict of {@link admit}, with the image and the command of the task.
 */
export function isImageOfService(
  repository: Repository,
  work: { readonly name: string; readonly image: string; readonly command: readonly string[] },
  service: string,
): boolean {
  const signed = [...(signedWorkOf(repository).imagesByService.get(service) ?? [])]
  if (signed.length === 0 || signed.some(({ name }) => name === work.name)) return true
  if (signed.some(({ statement }) => statement.exact?.service === service)) return false
  return signed.some(
    ({ statement }) =>
      parseImage(statement.image ?? '')?.name === parseImage(work.image)?.name &&
      workKey(statement) === workKey({ kind: 'image', command: work.command }),
  )
}
