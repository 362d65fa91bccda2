# Lint and compatibility of the protocol: `buf lint`, `scripts/lint/lint-protocol.sh breaking`. Both run offline.
version: v2
modules:
  - path: proto
lint:
  use: [STANDARD, COMMENT_RPC, COMMENT_MESSAGE, COMMENT_SERVICE, COMMENT_ENUM]
  # The HTTP rules' own language, as Google publishes it.
  ignore: [proto/google]
breaking:
  use: [FILE, FIELD_NO_DELETE_UNLESS_NAME_RESERVED, FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED]
  # New options for the code of other languages break nothing that is released.
  except: [FILE_SAME_GO_PACKAGE, FILE_SAME_JAVA_PACKAGE, FILE_SAME_JAVA_MULTIPLE_FILES, FILE_SAME_JAVA_OUTER_CLASSNAME]
  # This file has lost two response fields that no SDK of 0.2.0 reads. Delete the exception with that release's protocol.
  ignore_only:
    FIELD_NO_DELETE: [proto/raftsman/v1/task_tracker_service.proto]
