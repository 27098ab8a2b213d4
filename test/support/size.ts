// Lets one test have two forms. The long tier runs every file that imports this module again, with
// TEST_SIZE=full.

export const isFullSize = process.env.TEST_SIZE === 'full'

export function sized<Value>(small: Value, full: Value): Value {
  return isFullSize ? full : small
}
