// Lets the identity keep a certificate for each assigned task with a service, and holds the latest files of each.

import { waitAtMost } from '@leastwise/base/node/clock.ts'
import type { IdentityLink, ServiceFiles } from '@leastwise/protocol/links/block-links.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import { serviceTermsIn } from '@leastwise/secrets/wire/service-grant.ts'
import type { Reporter } from '../reporter.ts'

export interface TaskServices {
  /**
   * Begins the renewals of the new tasks, and ends those of the tasks that are missing. A missing task that still runs
   * goes on getting evictions, until `end`. The keys are ids of grants.
   */
  readonly follow: (tasks: ReadonlyMap<string, SentTask>, runningTasks?: ReadonlyMap<string, unknown>) => void
  /** Ends the renewals of one grant, and forgets its key. */
  readonly end: (grantId: string) => void
  /** Returns no files for a task without a service, and undefined while a service has no certificate. */
  readonly filesOf: (task: SentTask) => ServiceFiles | undefined
  /** Waits a short time until each new service has its files, or has failed to get them. */
  readonly started: () => Promise<void>
}

interface ServiceParts extends Pick<IdentityLink, 'keepService'>, Pick<Reporter, 'report'> {
  /** Writes the task's files, unless `isCurrent` says by then that its service has ended. It must not reject. */
  readonly onFiles: (task: SentTask, isCurrent: () => boolean) => Promise<void>
}

interface TaskService {
  task: SentTask
  files?: ServiceFiles | undefined
  readonly ending: AbortController
  /** Ends only the renewals. */
  readonly release: AbortController
}

const START_WAIT_MS = 2000

export const hasService = (task: SentTask): boolean => serviceTermsIn(task) !== undefined

export function createTaskServices({ keepService, report, onFiles }: ServiceParts): TaskServices {
  const services = new Map<string, TaskService>()
  const firstAttempts: Promise<void>[] = []

  const begin = (task: SentTask): void => {
    const service: TaskService = { task, ending: new AbortController(), release: new AbortController() }
    const { signal } = service.ending
    services.set(task.id, service)
    if (keepService === undefined) {
      report(new TypeError('receiveSecrets: a task with a service needs an identity with url, and no ask'), task.taskId)
      return
    }
    const firstAttempt = Promise.withResolvers<void>()
    firstAttempts.push(firstAttempt.promise)
    keepService(task.id, {
      signal,
      released: service.release.signal,
      onFiles: async (files) => {
        service.files = files
        await onFiles(service.task, () => !signal.aborted)
        firstAttempt.resolve()
      },
      report: (error) => {
        report(error, task.taskId)
        firstAttempt.resolve()
      },
    })
  }
  const end = (grantId: string): void => {
    services.get(grantId)?.ending.abort()
    services.delete(grantId)
  }
  return {
    end,
    follow: (tasks, runningTasks) => {
      for (const [grantId, service] of services) {
        const task = tasks.get(grantId)
        const isStopping = task === undefined && runningTasks?.has(grantId) === true
        // A dishonest server may have sent another task or service under the id of a true grant.
        if (task?.taskId === service.task.taskId && task.service === service.task.service) service.task = task
        else if (isStopping) service.release.abort()
        else end(grantId)
      }
      for (const [grantId, task] of tasks) if (hasService(task) && !services.has(grantId)) begin(task)
    },
    filesOf: (task) => (hasService(task) ? services.get(task.id)?.files : {}),
    started: async () => {
      if (firstAttempts.length > 0) await waitAtMost(Promise.all(firstAttempts.splice(0)), START_WAIT_MS)
    },
  }
}
