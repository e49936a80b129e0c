import { filesOf, type Template } from '@leastwise/secrets'
import type { TaskRecord } from '../state/parts/task-list.ts'

/** The names of the files, templates and environment variables through which a task reads one secret. */
export interface SecretUses {
  readonly files: readonly string[]
  readonly templates: readonly string[]
  readonly variables: readonly string[]
}

export function findSecretUses(task: TaskRecord | null, secretId: string): SecretUses {
  const files = task?.secrets.flatMap((one) => (one.secretId === secretId ? one.target : [])) ?? []
  const namesIn = (all: Readonly<Record<string, Template>> = {}): readonly string[] =>
    Object.entries(all).flatMap(([name, template]) =>
      filesOf(template).some((file) => files.includes(file)) ? name : [],
    )
  return { files, templates: namesIn(task?.templates), variables: namesIn(task?.env) }
}
