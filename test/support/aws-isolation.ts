// Importing this keeps this process and its children away from a developer's AWS account: from the
// variables, ~/.aws and an instance's metadata service. Without a region, no endpoint is assumed.
// The runner preloads it for every test file.

for (const name of Object.keys(process.env)) if (/^(AWS|S3)_/.test(name)) delete process.env[name]
Object.assign(process.env, {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
})
