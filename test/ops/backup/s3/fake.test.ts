import { fakeS3 } from '../../../support/s3/fake.ts'
import { test, useBackend } from './scenarios.ts'

useBackend(fakeS3())

test.run()
