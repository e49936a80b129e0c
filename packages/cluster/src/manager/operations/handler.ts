import type { ListPage } from '../../contract/answers.ts'
import type { AnyOperation, Operation, Received } from '../../contract/operation.ts'
import type { Parts } from '../../contract/wire-form.ts'

/** The code that does one operation. Its input is validated before it runs. */
export interface Handler {
  readonly operation: AnyOperation
  readonly run: (input: never) => unknown
  /** Replaces the wait for the newest state of all managers, for an operation that must answer without the log. */
  readonly catchUp?: () => Promise<void>
}

/** What the code of an operation returns, for each form. */
interface Results<Answer> {
  readonly call: Answer | Promise<Answer>
  readonly read: Answer
  readonly list: Answer | ListPage<Answer extends readonly (infer Item)[] ? Item : never>
  readonly stream: Parts<Answer> | Promise<Parts<Answer>>
}

/** Connects an operation with its code. The compiler checks input and answer against the definition. */
export const handle = <Input, Answer, Form extends AnyOperation['form']>(
  operation: Operation<Input, Answer> & { readonly form: Form },
  run: (input: Received<NoInfer<Input>>) => Results<NoInfer<Answer>>[NoInfer<Form>],
): Handler => ({ operation, run })

/** Lets an operation run on the state that this manager has seen, without a wait for the log. */
export const withoutLog = (handler: Handler): Handler => ({ ...handler, catchUp: () => Promise.resolve() })
