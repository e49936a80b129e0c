/** Sets the function that a check calls when it fires. The check is off if that function returns false. */
export function onCheck(listener: ((id: string) => boolean) | undefined): void {
  Object.assign(globalThis, { onCheck: listener })
}
