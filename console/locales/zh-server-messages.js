// Chinese translations of the English texts that the API returns. Tests in the server check that no wait reason, alarm rule, limit,
// error reason or job log message is missing. They search for `'key': '`, so keep that spelling.
/** @type {Record<string, string>} */
export default {
  // Wait reasons
  'wait.NOT_DUE': '未到触发时间，将于 {until} 触发',
  'wait.RETRY': '将于 {until} 重试',
  'wait.NEXT_INSTANT': '下次触发时间为 {until}',
  'wait.PLANNING': '正在计算后续触发时间',
  'wait.SUSPENDED': '任务已暂停，恢复后继续调度',
  'wait.GROUP_PAUSED': '节点组 {group} 已暂停（{pause}）',
  'wait.NO_TASKTRACKER': '节点组 {group} 没有在线的 TaskTracker',
  'wait.KIND_NOT_TAKEN': '节点组 {group} 中没有支持类别 {kind} 的 TaskTracker',
  'wait.DRAINED': '节点组 {group} 中可执行此任务的 TaskTracker 均已停止派发或正在关闭',
  'wait.SLOTS_BUSY': '节点组 {group} 的 {slots} 个槽位已占用 {busy} 个，有 {ready} 个实例待执行',
  'wait.gate_missing': '闸门 {gate} 不存在',
  'wait.gate_halted': '闸门 {gate} 的键 {key} 因实例 {holder} 失败已中止',
  'wait.gate_order': '闸门 {gate} 的键 {key} 按顺序执行，前面的实例尚未结束',
  'wait.gate_concurrency': '闸门 {gate} 的键 {key} 已达并发上限',
  'wait.gate_total_concurrency': '闸门 {gate} 已达总并发上限',
  'wait.gate_rate': '闸门 {gate} 的键 {key} 已达速率上限',
  'wait.gate_total_rate': '闸门 {gate} 已达总速率上限',

  // Problems, by their codes in the API. Those at a gate use the wait reasons above.
  'problem.failed': '实例 {run} 执行失败',
  'problem.step_failed': '执行失败，实例 {run} 已无法成功',
  'problem.awaiting_approval': '实例 {run} 获得批准后才能继续',
  'problem.no_tasktracker': '实例 {run} 无法开始，因为节点组中没有可用的 TaskTracker',
  'problem.kind_not_accepted': '实例 {run} 无法开始，因为没有在线的 TaskTracker 支持其类别',
  'problem.labels_not_offered': '实例 {run} 无法开始，因为没有在线的 TaskTracker 具备所需的节点标签',
  'problem.pinned_tasktracker_offline': '实例 {run} 无法继续，因为指定的 TaskTracker 已离线',
  'problem.held_by_restore': '集群从快照恢复后任务已暂停，因为原集群可能已经执行过它',
  'problem.no_working_day': '日历中没有符合调度规则的工作日',
  'problem.deadline_missed': '实例 {run} 未在计划时间之后的完成时限内结束',
  'problem.skipped_misfire': '最近一次触发因延误过久而被跳过',
  'problem.skipped_start_deadline': '最近一次触发未能在启动时限内开始，已被跳过',
  'problem.stale': '任务未成功的时间已超过设定的上限',
  'problem.running_too_long': '实例 {run} 的执行时间已超过设定的上限',
  'problem.blocks_schedule': '实例 {run} 尚未结束，后续的触发被跳过',
  'problem.late': '实例 {run} 已过计划时间，但尚未开始',
  'problem.not_planned': '已过计划时间，但集群尚未生成实例',

  // Alarms, by rule
  'alarm.no_tasktracker': '节点组 {subject} 有 {value} 个实例待执行，但没有在线的 TaskTracker；请启动或重新连接 TaskTracker',
  'alarm.backlog_age': '节点组 {subject} 中最早的待执行实例已等待 {value}（阈值 {threshold}）；请确认节点组未暂停，且有支持该类别的空闲 TaskTracker',
  'alarm.backlog_count': '节点组 {subject} 有 {value} 个实例待执行（阈值 {threshold}）；请增加 TaskTracker 或提高其并发数',
  'alarm.failure_ratio': '节点组 {subject} 最近结束的实例失败率为 {value}（阈值 {threshold}）；请查看任务日志',
  'alarm.dead_run': '节点组 {subject} 有 {value} 个实例已耗尽重试或回收次数；请查看任务日志',
  'alarm.cron_lateness': '节点组 {subject} 有实例已超过触发时间 {value} 仍未开始执行（阈值 {threshold}）；请确认节点组未暂停，且有空闲的 TaskTracker',
  'alarm.tasktracker_offline': 'TaskTracker {subject} 已离线 {value}（阈值 {threshold}）；请检查其进程、磁盘和网络',
  'alarm.jobtracker_down': 'JobTracker {subject} 已有 {value} 未响应主节点（阈值 {threshold}）；请检查其进程、磁盘和网络',
  'alarm.clock_skew': 'JobTracker {subject} 的时钟与多数节点相差 {value}；请检查其主机的时间同步（NTP）',
  'alarm.clock_skew.cluster': '多数节点的时钟曾被调快，导致集群时间比当前时钟快 {value}；时钟追上之前，定时任务将延迟触发；如需立即执行，请使用 raftsman job trigger',
  'alarm.no_leader': 'JobTracker {subject} 已有 {value} 找不到获得多数派支持的主节点（阈值 {threshold}）；请确认多数 JobTracker 正在运行且网络可达',
  'alarm.disk_low': 'JobTracker {subject} 的磁盘可用空间仅剩 {value}（下限 {threshold}），已拒绝提交新任务；请清理或扩容磁盘',
  'alarm.open_files': 'JobTracker {subject} 打开的文件和连接数已达上限的 {value}（阈值 {threshold}）；请调高打开文件数限制（ulimit -n）',
  'alarm.memory': 'JobTracker {subject} 已占用 {value} 内存（阈值 {threshold}）；请减少积压或增加内存',
  'alarm.feedback_backlog': 'JobClient 组 {subject} 未送达的反馈已达上限的 {value}（阈值 {threshold}）；请检查该组的 JobClient 和死信',
  'alarm.token_expiry': '令牌 {subject} 将在 {value} 后过期；请更换后将其吊销',
  'alarm.token_expiry.expired': '令牌 {subject} 已过期；请更换后将其吊销',
  'alarm.slow_disk': 'JobTracker {subject} 的磁盘同步耗时至少 {value}（阈值 {threshold}）；请检查磁盘及其 I/O 限制，或替换该节点',
  'alarm.backup_stale': 'JobTracker {subject} 已有 {value} 未完成备份（阈值 {threshold}）；请检查 backup.dir 和该节点的日志',
  'alarm.calendar_expiry': '日历 {subject} 将在 {value} 后到期，之后仅按周末规则调度；请使用 raftsman calendar set 添加后续节假日',
  'alarm.calendar_expiry.expired': '日历 {subject} 已到期，目前仅按周末规则调度；请使用 raftsman calendar set 添加后续节假日',
  'alarm.job_failed': '任务 {subject} 已连续失败 {value} 次；请查看该实例的日志',
  'alarm.run_failures': '节点组 {group} 中类别为 {kind} 的一次性任务有 {value} 个实例因同类错误失败；请查看任务日志',
  'alarm.job_slow': '任务 {subject} 已执行 {value}（阈值 {threshold}）；请查看该实例的日志',
  'alarm.job_stale': '任务 {subject} 已有 {value} 未成功（阈值 {threshold}）；请检查其近期实例和等待原因',
  'alarm.job_blocked': '有 {value} 个实例受阻，需要人工处理（{subject}）；请在概览页查看原因',
  'alarm.approval_pending': '步骤 {subject} 已等待审批 {value}；请在概览页批准或拒绝',
  'alarm.step_failed': '任务 {subject} 有步骤在 {value} 前失败，工作流尚未结束；请查看该步骤的日志',
  'alarm.job_late': '任务 {subject} 在计划时间之后 {value} 仍未完成（时限 {threshold}）；请查看该实例的等待原因和日志',
  'alarm.signal_unread': '有 {value} 个实例结束时仍有未接收的信号（{subject}）',
  'alarm.job_skipped': '有 {value} 个实例因未能按时开始而被跳过（{subject}）；如需补跑，请立即执行该任务',
  'alarm.other_jobs': '此规则的告警数已达上限，其余任务合并为此告警；请查看定时任务页面和任务日志',
  'alarm.open_ports': '其他主机无需认证即可访问 JobTracker {subject}',

  // Cluster limits, by their names in the API
  'limit.reclaims_max': '实例最多可被回收的次数，超过后转为重试耗尽',
  'limit.request_window': '请求 ID 的保留时长，用于对重试的请求去重',
  'limit.finished_kept': '已结束实例的保留时长',
  'limit.finished_runs_max': '每个节点组最多保留的已结束实例数，超出时先清理最早的',
  'limit.finished_bytes_max': '所有已结束实例的总大小上限，超出时先清理占用最多的节点组中最早的实例；0 表示不限制',
  'limit.dead_kept': '重试耗尽队列中的实例在此时长内不受已结束实例保留策略的限制',
  'limit.dead_runs_max': '每个节点组的重试耗尽队列中，最多有多少个实例不受已结束实例保留策略的限制',
  'limit.offline_kept': '离线 TaskTracker 在列表中的保留时长',
  'limit.client_kept': '闲置客户端会话的保留时长',
  'limit.biz_log_bytes_max': '单次执行的业务日志大小上限，超出的行只计数，不保存',
  'limit.feedback_max': '每个 JobClient 组的待确认反馈数上限和死信数上限，超出部分将被丢弃',
  'limit.feedback_kept': '未确认反馈的保留时长',
  'limit.feedback_tries_max': '反馈处理失败达到此次数后转为死信',
  'limit.job_log_kept': '任务日志的保留时长',
  'limit.job_log_bytes_max': '任务日志的总大小上限，超出时先清理最早的',
  'limit.node_events_kept': '节点上下线记录的保留时长',
  'limit.node_events_max': '节点上下线记录的条数上限，超出时先清理最早的',
  'limit.stats_kept': '监控数据的保留时长',
  'limit.stats_rows_max': '监控数据的行数上限；每个节点组、TaskTracker 和 JobTracker 每分钟各产生一行',
  'limit.audit_kept': '审计记录的保留时长',
  'limit.audit_max': '审计记录的条数上限，超出时先清理最早的',
  'limit.group_submits_max': '每个节点组每秒最多可提交的任务数，0 表示不限',
  'limit.token_submits_max': '每个 API 令牌每秒最多可提交的任务数，0 表示不限',
  'limit.group_waiting_max': '节点组中等待中和待执行的实例达到此数量后拒绝新任务，0 表示不限',

  // Job log messages, by their English text before the first colon
  'line.succeeded': '成功',
  'line.failed': '失败',
  'line.dead': '重试耗尽',
  'line.cancelled': '已取消',
  'line.the TaskTracker was silent for too long': 'TaskTracker 心跳超时',
  'line.the TaskTracker disconnected without reporting a result': 'TaskTracker 已下线，未上报结果',
  'line.the TaskTracker process restarted': 'TaskTracker 进程已重启',
  'line.the TaskTracker has no record of the execution': 'TaskTracker 上没有此次执行的记录',
  'line.the execution did not stop after its run timeout': '执行超时后仍未停止',
  'line.the TaskTracker interrupted the execution and returned the run': 'TaskTracker 已中断并退回此次执行',
  'line.the TaskTracker resent the result': 'TaskTracker 重复上报了结果',
  'line.a late result from an earlier execution was ignored: EXECUTE_SUCCESS': '已忽略过期结果：成功',
  'line.a late result from an earlier execution was ignored: EXECUTE_FAILED': '已忽略过期结果：失败',
  'line.a late result from an earlier execution was ignored: EXECUTE_LATER': '已忽略过期结果：稍后重试',
  'line.a late result from an earlier execution was ignored: EXECUTE_EXCEPTION': '已忽略过期结果：异常',

  // Skip reasons and stored run errors, by their text in the API
  'line.the previous cycle was still live': '上一个实例尚未结束',
  'line.a newer revision of the job came': '任务已被新版本替换',
  'line.it was due too long ago': '错过了触发时间',
  'line.it was under way when the snapshot was made from which its cluster was restored': '保存快照时此实例已开始执行，之后集群从该快照恢复',

  // Errors, by reason
  'error.INVALID_ARGUMENT': '请求参数无效',
  'error.PAGE_TOKEN_INVALID': '分页已失效，请返回第一页',
  'error.REQUEST_TOO_LARGE': '请求过大',
  'error.PATH_UNKNOWN': '请求路径不存在',
  'error.METHOD_NOT_ALLOWED': '此路径不支持该请求方法',
  'error.MEDIA_TYPE_UNSUPPORTED': '仅支持 JSON 格式',
  'error.UNSUPPORTED': '此 JobTracker 的版本不支持该操作',
  'error.UNAUTHENTICATED': '需要有效的令牌',
  'error.PERMISSION_DENIED': '令牌权限不足',
  'error.JOB_NOT_FOUND': '任务不存在或已被清理',
  'error.RUN_NOT_FOUND': '实例不存在或已被清理',
  'error.NODE_NOT_FOUND': 'JobTracker 不存在或无响应',
  'error.GROUP_NOT_FOUND': '节点组不存在',
  'error.GROUP_IN_USE': '节点组中仍有任务、保留的运行记录或在线的 TaskTracker',
  'error.JOB_EXISTS': '节点组中已存在此任务 ID',
  'error.REVISION_CONFLICT': '任务已被他人修改，请刷新页面后重试',
  'error.TOO_MANY_RUNS': '此任务未结束的实例过多',
  'error.IDEMPOTENCY_MISMATCH': '此幂等键已用于另一个请求',
  'error.SEQUENCE_FORGOTTEN': '此请求的结果已不再保留，请查询任务以确认是否生效',
  'error.CLIENT_UNKNOWN': '客户端会话已失效',
  'error.SESSION_UNKNOWN': 'TaskTracker 会话已失效',
  'error.STREAM_REPLACED': '此 TaskTracker 已建立新的连接',
  'error.TASKTRACKER_UNKNOWN': '节点组中不存在此 TaskTracker',
  'error.TASKTRACKER_OFFLINE': 'TaskTracker 已离线',
  'error.IDENTITY_IN_USE': '此标识已被另一个 TaskTracker 占用',
  'error.NOT_LEADER': '此 JobTracker 不是主节点，请重试',
  'error.NO_LEADER': '集群当前无主节点，请稍后重试',
  'error.NOT_INITIALIZED': '此 JobTracker 尚未加入集群',
  'error.NO_JOBTRACKER': '无法连接任何 JobTracker',
  'error.SHUTTING_DOWN': '此 JobTracker 正在关闭，请重试',
  'error.DEADLINE_EXCEEDED': '请求超时，操作可能已生效',
  'error.OUTCOME_UNKNOWN': '主节点发生切换，操作可能已生效',
  'error.BUSY': '集群或节点组繁忙，请稍后重试',
  'error.DISK_LOW': '有 JobTracker 的磁盘空间不足',
  'error.SUBMIT_LIMITED': '提交过于频繁，已被限流',
  'error.FAIL_STORE_FULL': '无法连接 JobTracker，且本地 FailStore 已满',
  'error.MEMBERSHIP_BUSY': '另一项成员变更正在进行',
  'error.NODE_BEHIND': '有 JobTracker 的日志尚未同步完成',
  'error.MAJORITY_AT_RISK': '此变更会使集群失去多数派',
  'error.WORKFLOW_REJECTED': '该操作不适用于此工作流',
  'error.GATE_NOT_FOUND': '闸门不存在',
  'error.GATE_CONFLICT': '该操作与闸门的当前状态冲突',
  'error.CALENDAR_NOT_FOUND': '日历不存在',
  'error.CALENDAR_CONFLICT': '该操作与日历的当前状态冲突',
  'error.CHECKPOINT_REJECTED': '检查点超出限制，或此实例不能等待',
  'error.CHECKPOINT_NOT_FOUND': '检查点不存在',
  'error.SIGNAL_REJECTED': '没有唯一的活动实例可接收信号，或其未读信号已达上限',
  'error.EXECUTION_UNKNOWN': '该执行已结束、已被回收，或属于其他 TaskTracker',
  'error.INTERNAL': 'Raftsman 内部错误',

  // The warnings of a response, by their codes.
  'warning.REPEATS_SUCCESS': '已成功的工作将再次执行',
  'warning.REPEATS_UNKNOWN_OUTCOME': '结果未知的“至多执行一次”工作将再次执行',
  'warning.REPEATS_STARTED_WORK': '另一个实例正在执行此工作，或已完成其中一部分',
  'warning.REPEATS_FINISHED_SCHEDULE': '已结束且未修改的调度将重新开始',
  'warning.CHECKPOINTS_OF_OTHER_INPUT': '重试会将旧检查点用于新的输入',
  'warning.OTHER_RUNS_MATCH': '此任务有多个实例符合该请求',
  'warning.RUN_KEEPS_OLD_DEFINITION': '修改对已开始的实例不生效',
  'warning.RUN_DROPPED': '修改将结束尚未完成的实例',
  'warning.SCHEDULE_REMOVED': '周期任务将变为一次性任务',
  'warning.STATE_NOT_MOVED': '任务在此节点组中是新任务，但在另一个节点组中已暂停或已结束',
  'warning.DECLARATION_IGNORED': '定义中的部分内容不会生效',
  'warning.HISTORY_INCOMPLETE': '没有记录表明部分补跑时间是否已成功',
  'warning.BACKFILL_OVERLAPS': '任务禁止重叠执行，但补跑不受此限制',
  'warning.BACKFILL_SENDS_NO_FEEDBACK': '补跑不发送任务的反馈',
  'warning.BACKFILL_CONTINUES': '暂停或取消任务不会停止其补跑',
  'warning.STEP_EXECUTES_NOTHING': '步骤有输入但没有类别，不会执行任何操作',
  'warning.STEP_WILL_FAIL': '步骤引用了它无法使用的保密参数',
  'warning.PAYLOAD_IGNORED': '步骤的任务数据将被条目取代',
  'warning.CLEANUP_RUNS_FIRST': '条件为“总是”的步骤没有前置步骤，将最先执行',
  'warning.GATE_KEY_IS_TEXT': '闸门的键按原文使用，不会被解析',
  'warning.GATE_LIMITS_STEPS': '闸门限制的是工作流的步骤，而不是实例',

  // The causes of an explanation, by their codes.
  'cause.on_demand': '按需运行',
  'cause.not_due': '未到触发时间',
  'cause.retry_wait': '等待重试',
  'cause.earlier_run_active': '之前的实例尚未结束',
  'cause.suspended': '任务已暂停',
  'cause.held_by_restore': '集群从快照恢复后，任务已暂停以待审核',
  'cause.ancestor_suspended': '上级工作流已暂停',
  'cause.cleaning_up': '正在执行清理步骤',
  'cause.change_not_applied': '重试未重新执行已修改的成功步骤',
  'cause.older_revision': '实例使用的是任务的旧版本',
  'cause.runs_expired': '已结束的实例已过保留期',
  'cause.awaiting_approval': '等待审批',
  'cause.parked': '挂起中',
  'cause.awaiting_signal': '等待信号',
  'cause.outcome_unknown': '结果未知',
  'cause.checkpoints': '检查点',
  'cause.unread_signals': '未读信号',
  'cause.fixed_delay': '固定延迟',
  'cause.group_paused': '节点组已暂停',
  'cause.drained': 'TaskTracker 已停止派发',
  'cause.no_tasktracker': '没有在线的 TaskTracker',
  'cause.kind_not_accepted': '没有 TaskTracker 支持此类任务',
  'cause.labels_not_offered': '没有 TaskTracker 具备所需节点标签',
  'cause.slots_busy': '槽位已满',
  'cause.sticky_owner_busy': '粘性键对应的 TaskTracker 繁忙',
  'cause.pinned_tasktracker_offline': '指定的 TaskTracker 已离线',
  'cause.pinned_tasktracker_busy': '指定的 TaskTracker 繁忙',
  'cause.gate_missing': '闸门不存在',
  'cause.gate_halted': '键已中止',
  'cause.gate_order': '等待同一键之前的实例',
  'cause.gate_concurrency': '已达每键并发上限',
  'cause.gate_total_concurrency': '已达闸门总并发上限',
  'cause.gate_rate': '已达每键速率上限',
  'cause.gate_total_rate': '已达闸门总速率上限',
  'cause.debounced': '防抖等待中',
  'cause.predecessors': '等待前置步骤',
  'cause.parallel_limit': '已达并行上限',
  'cause.nested_steps': '等待嵌套步骤',
  'cause.children_failed': '有子任务未成功',
  'cause.step_failed': '步骤失败',
  'cause.step_blocked': '步骤被阻塞',
  'cause.step_not_needed': '步骤无需执行',
  'cause.step_skipped': '步骤已被跳过',
  'cause.step_condition_unmet': '条件不满足，步骤已跳过',
  'cause.step_failure_ignored': '可选步骤失败，已忽略',
  'cause.step_without_kind': '步骤未指定类别',
  'cause.step_cancelled': '步骤已取消',
  'cause.skipped_overlap': '因上一个实例未结束而跳过',
  'cause.skipped_too_many_active': '因未结束的实例过多而跳过',
  'cause.skipped_misfire': '因错过触发时间而跳过',
  'cause.skipped_start_deadline': '因超过启动时限而跳过',
  'cause.skipped_replaced': '因任务被替换而跳过',
  'cause.skipped_restore': '因集群从快照恢复而跳过',
  'cause.skipped_suspended': '因任务暂停而跳过',
  'cause.stopping': '正在停止',
  'cause.failed': '执行失败',
  'cause.dead': '重试耗尽',
  'cause.cancelled': '已取消',
  'cause.started_late': '启动延迟',
}

/** @type {Record<string, string>} */
const CRON_FIELDS = { second: '秒', minute: '分钟', hour: '小时', 'day of month': '日', month: '月', weekday: '星期', year: '年' }

/** The valid values of each cron field, as the server lists them. @type {Record<string, string>} */
const CRON_RANGES = {
  '0 to 59': '0 到 59',
  '0 to 23': '0 到 23',
  '1 to 31, L, LW, L-3 or 15W': '1 到 31、L、LW、L-3 或 15W',
  '1 to 12 or JAN to DEC': '1 到 12 或 JAN 到 DEC',
  '1 (Sunday) to 7 or SUN to SAT, 6L or 6#3': '1（星期日）到 7、SUN 到 SAT、6L 或 6#3',
  '0 (Sunday) to 7 (Sunday again) or SUN to SAT, 5L or 5#3': '0 到 7（0 和 7 均为星期日）、SUN 到 SAT、5L 或 5#3',
  '1970 to 5000': '1970 到 5000',
}

/**
 * The errors of the server's calendar module, which have no keys, and their translations. `{name}` matches any text. `{problem}` is a
 * nested error, and `{field}` and `{range}` are looked up above. The first match wins, so longer forms come first.
 * @type {[string, string][]}
 */
const CRON_ERRORS = [
  ['{problem}; if this is a crontab line with its command, write {fix}', '{problem}；如果这是带命令的 crontab 行，请改为 {fix}'],

  // The whole expression
  ['is empty; write for example {fix}', '表达式不能为空，例如可写为 {fix}'],
  ['is empty; give an expression such as `{cron}` or `{interval}`', '表达式不能为空，例如可写为 {cron} 或 {interval}'],
  ['has {count} field{plural}; write 5 (minute hour day-of-month month weekday), 6 (second first) or 7 (year last)', '表达式有 {count} 个字段；应为 5 个（分 时 日 月 星期）、6 个（开头加秒）或 7 个（末尾再加年）'],
  ['has {count} bytes; at most {max} are allowed', '表达式长度为 {count} 字节，不能超过 {max} 字节'],
  ['contains the control character {text}; remove it', '表达式包含控制字符 {text}；请将其删除'],
  ["starts with a time zone; set the job's time zone instead", '表达式不能以时区开头；请在时区字段中设置'],
  ['is @reboot, but a cluster does not reboot; submit a real time job instead', '集群不支持 @reboot；请改为提交实时任务'],
  ['has the unknown alias {text}; the aliases are {aliases} and @every with an interval such as 90s', '未知的别名 {text}；可用的别名有 {aliases}，以及 @every 加间隔（如 90s）'],
  ['has the invalid interval {text} after @every; write whole numbers with d, h, m or s, such as 90s or 1h30m', '@every 后的间隔 {text} 无效；请使用整数加单位 d、h、m 或 s，如 90s 或 1h30m'],
  ['has an @every interval under 1s; the minimum is 1s', '@every 的间隔不能小于 1s'],
  ['has an @every interval over ten years; the maximum is 3660d', '@every 的间隔不能超过 3660d（十年）'],
  ['restricts both the day of month and the weekday; with 6 or 7 fields one of them must be ? or *', '不能同时指定日和星期；使用 6 或 7 个字段时，其中之一必须为 ? 或 *'],
  ['restricts both the day of month and the weekday, one of them by */n, which some crons read as "and" and some as "or"; write a range such as 1-31/2 for "or"', '同时指定了日和星期，且其中之一使用了 */n，不同的 cron 实现会将其理解为“且”或“或”；如需“或”，请改用 1-31/2 这样的范围'],
  ['restricts both the day of month by L-n and the weekday; one of them must be *', '日字段使用 L-n 时不能同时指定星期；其中之一必须为 *'],
  ['{text} never fires after {time}; use a date that exists and is in the future', '{text} 在 {time} 之后不会触发；请使用确实存在且尚未过去的日期'],
  ['cannot be parsed: {text}', '无法解析表达式：{text}'],

  // Other syntaxes
  ['has {count} expressions; submit a job for each', '包含 {count} 个表达式；请为每个表达式分别提交任务'],
  [`is missing the @; write {fix} for Sunday, or {other} for systemd's weekly`, '缺少 @；每周日触发请写 {fix}，与 systemd 的 weekly 一致请写 {other}'],
  ['is missing the @; write {fix}', '缺少 @；请改为 {fix}'],
  ['is not a supported alias; write {fix}', '不支持此别名；请改为 {fix}'],
  ['is an interval in an unsupported format; write {fix}', '不支持此间隔格式；请改为 {fix}'],
  ['is a time of day; write {fix}', '这是时间而不是 Cron 表达式；请改为 {fix}'],
  ["is in AWS EventBridge's dialect, which begins with the minute and ends with the year; write {fix}", '这是 AWS EventBridge 的写法（以分钟开头、以年结尾）；请改为 {fix}'],
  ['has extra text starting at {text}; write {fix}', '从 {text} 起的内容是多余的；请改为 {fix}'],
  ['has the weekday {text}, counted from 0 as in Spring; with seconds, weekdays count as in Quartz, where 1 is Sunday; write {fix}', '星期 {text} 采用了 Spring 从 0 开始的编号；带秒的表达式采用 Quartz 的编号，1 为星期日；请改为 {fix}'],
  ['has the weekday {text} and no ?: write {fix}, or ? as day of month; cron and Spring count from 0 and mean {cron}, Quartz counts from 1 and means {quartz}', '星期 {text} 有歧义：cron 和 Spring 从 0 开始编号，表示 {cron}；Quartz 从 1 开始编号，表示 {quartz}。请改为 {fix}，或将日字段设为 ?'],
  ['is a crontab file; submit a job for each entry, and for the first write {fix}', '这是 crontab 文件；请为每个条目分别提交任务，第一条应写为 {fix}'],
  ['is a crontab line with a command, from {text} on; write {fix} and give the command as the payload', '这是带命令的 crontab 行（命令从 {text} 开始）；请改为 {fix}，并将命令填入任务数据'],
  ["is in systemd's OnCalendar syntax; write a cron expression such as {fix}, see `raftsman help cron`", '这是 systemd 的 OnCalendar 语法；请改用 {fix} 这样的 Cron 表达式，详见 raftsman help cron'],
  ["is in systemd's OnCalendar syntax; write {fix} with the time zone {zone}", '这是 systemd 的 OnCalendar 语法；请改为 {fix}，并将时区设为 {zone}'],
  ["is in systemd's OnCalendar syntax; write {fix}", '这是 systemd 的 OnCalendar 语法；请改为 {fix}'],

  // One field
  ['{field} "{text}" {problem}', '{field}字段 "{text}" 有误：{problem}'],
  ['has a ?, which may only stand alone as day of month or weekday; use *', '? 只能单独用于日或星期字段；请改用 *'],
  ['has an empty list item; write {fix}', '列表中有空项；请改为 {fix}'],
  ['has both L and LW; use a separate job for each', '不能同时使用 L 和 LW；请分别提交任务'],
  ['is not L, LW or L-n with n from 0 to 30', '应为 L、LW 或 L-n（n 为 0 到 30）'],
  ['has a W without one day from 1 to 31 before it, as in 15W or LW', 'W 前必须是 1 到 31 中的某一天或 L，如 15W 或 LW'],
  ['has an L without a weekday; write 6 for Saturday or 6L for the last Saturday of the month', 'L 前缺少星期；星期六请写 6，每月最后一个星期六请写 6L'],
  ['has a # without a number from 1 to 5 after it, as in FRI#3 for the third Friday', '# 后必须是 1 到 5 的数字，如 FRI#3 表示第三个星期五'],
  ['has a * in a list; write only *', '列表中不能包含 *；请只写 *'],
  ['ends before it begins; years do not wrap', '结束年份不能早于起始年份'],
  ['has the step {text}; a step is 1 to {max} and restarts each {period}; for an interval of {interval} write @every {fix}', '步长 {text} 无效，应为 1 到 {max}；如需更长的固定间隔，请改为 @every {fix}'],
  ['has the step {text}; a step is 1 to {max}', '步长 {text} 无效，应为 1 到 {max}'],
  ['has 24, and the hours are 0 to 23; midnight is 0', '取值范围为 0 到 23，午夜请写 0'],
  ["has {text}, which is Jenkins' hash syntax and is not supported; choose a value, {range}", '不支持 Jenkins 的哈希语法 {text}；可用的值为 {range}'],
  ['has {text}, which is not {range}', '{text} 无效，可用的值为 {range}'],

  // Time zones
  ['{text} is not a known time zone; did you mean {fix}?', '未知的时区 {text}；是否应为 {fix}？'],
  ['{text} is not a known time zone; give an IANA name such as Asia/Shanghai or UTC', '未知的时区 {text}；请使用 IANA 时区名称，如 Asia/Shanghai 或 UTC'],
  ['{text} has no sign; write {fix}, or - for a zone behind UTC', '{text} 缺少正负号；请改为 {fix}，UTC 以西的时区请用 -'],
  ['{text} is not an IANA time zone name; write {china} for China, {america} for America', '{text} 不是 IANA 时区名称；中国请用 {china}，美国请用 {america}'],
  ['{text} is not an IANA time zone name; write {britain} for Britain, {bangladesh} for Bangladesh', '{text} 不是 IANA 时区名称；英国请用 {britain}，孟加拉国请用 {bangladesh}'],
  ['{text} is not an IANA time zone name; write {india} for India, {ireland} for Ireland, {israel} for Israel', '{text} 不是 IANA 时区名称；印度请用 {india}，爱尔兰请用 {ireland}，以色列请用 {israel}'],
  ['{text} is not an IANA time zone name; write {fix}', '{text} 不是 IANA 时区名称；请改为 {fix}'],
  ['{text} is not a whole-hour offset; write {fix}', '{text} 不是整小时的偏移量；请改为 {fix}'],
  ['{text} is not a supported offset; give an IANA name such as Asia/Shanghai', '不支持偏移量 {text}；请使用 IANA 时区名称，如 Asia/Shanghai'],
]

/** The errors about the other fields of a job, in the same form. @type {[string, string][]} */
const FIELD_ERRORS = [
  ['cannot be combined with retries; remove it, or set retry.retries_max to 0', '不能与重试同时使用；请取消此选项，或将重试次数设为 0'],
  ['cannot be combined with at_most_once, which this step sets or inherits; remove one of the two', '此步骤至多执行一次，不能重试；请去掉其中一项'],
  ['cannot be combined with a fixed delay, which has no fixed times to spread; remove one of the two', '不能与固定延迟同时使用；请去掉其中一项'],
  ['names no param; write param:NAME', '未指定参数；请填写 param:NAME'],
  ['names a secret param, but keys are visible to all readers; name another param', '键对所有读取者可见，不能使用保密参数；请指定其他参数'],
  ["param {name} is the job's gate key, but has no value; give it in the trigger", '参数 {name} 是任务的闸门键，不能为空；请在触发时填写'],
  ['is empty; give 1 to {max} printable characters', '不能为空；请输入 1 到 {max} 个可打印字符'],
  ['has {count} characters; at most {max} are allowed', '长度为 {count} 个字符，不能超过 {max} 个'],
  ['contains {text}; only printable characters are allowed', '包含 {text}；只能使用可打印字符'],
  ['has {count} bytes; at most {max} are allowed', '大小为 {count} 字节，不能超过 {max} 字节'],
  ['has {count} entries; at most {max} are allowed', '共有 {count} 项，不能超过 {max} 项'],
  ['is required and must be at least {min}', '不能为空，且不能小于 {min}'],
  ['is required with need_feedback; name the JobClient group that receives the feedback', '需要反馈时不能为空；请填写接收反馈的 JobClient 组'],
  ['is {value}; must be between {min} and ten years', '当前为 {value}，应在 {min} 到十年之间'],
  ['is {value}; must be between initial ({min}) and {max}', '当前为 {value}，应在初始间隔（{min}）到 {max} 之间'],
  ['is {value}; must be between {min} and {max}', '当前为 {value}，应在 {min} 到 {max} 之间'],
  ['is {value}; must be at least 1, or -1 for unlimited', '当前为 {value}，不能小于 1；-1 表示不限'],
  ['is {value}; must be at least 1, or unlimited', '当前为 {value}，不能小于 1；留空表示不限'],
  ['is {value}; must be at least {min}', '当前为 {value}，不能小于 {min}'],
  ['is {value}; must be at most {max}', '当前为 {value}，不能超过 {max}'],
  ["is {value}, which is not a number in this field's range", '{value} 不是此字段取值范围内的数字'],
  ['is negative; give a duration of zero or more', '时长不能为负数'],
  ['{text} is not a duration such as 250ms, 10s, 5m, 2h or 7d', '{text} 不是有效的时长，例如可写为 250ms、10s、5m、2h 或 7d'],
  ['{text} has no unit: write {seconds}, {minutes} or {hours}', '{text} 缺少单位；请改为 {seconds}、{minutes} 或 {hours}'],
  ['{text} is not an RFC 3339 time such as {example}', '{text} 不是有效的 RFC 3339 时间，例如可写为 {example}'],
  ['{text} is before 1970', '{text} 早于 1970 年'],
  ['is before 1970; give a time from 1970 to 9999', '时间不能早于 1970 年'],
  ['is after the year 9999; give a time from 1970 to 9999', '时间不能晚于 9999 年'],
]

/** The warnings of a cron preview and the reasons for its exclusions, in the same form. @type {[string, string][]} */
const PREVIEW_TEXTS = [
  ['weekend', '周末'],
  ['shift: {count} working days', '偏移 {count} 个工作日'],
  ['holiday', '节假日'],
  ['holiday: {name}', '节假日：{name}'],
  ["the expression's days of the week hide make-up working days such as {date}; match every day, and let the calendar leave out the weekends", '表达式的星期字段会漏掉 {date} 等调休上班日；请改为匹配每一天，由日历排除周末'],
  ['the calendar covers dates until {date}, and later ones follow only its weekend rule; add the holidays of the next year', '日历仅覆盖至 {date}，之后的日期只按周末规则处理；请添加下一年的节假日'],
  ['the calendar has no working day for this expression; a job waits until the calendar changes', '日历中没有符合此表达式的工作日；任务将等待日历变更'],
]

const PLACEHOLDER = /\{(\w+)\}/g

/** @param {[string, string][]} errors */
const compile = (errors) =>
  errors.map(([english, chinese]) => {
    const escaped = english.replace(/[\\^$.*+?()[\]|]/g, '\\$&')
    const source = escaped.replace(PLACEHOLDER, (_, name) => `(?<${name}>${name === 'field' ? Object.keys(CRON_FIELDS).join('|') : '.*?'})`)
    return { pattern: new RegExp(`^${source}$`, 's'), chinese }
  })

const CRON_PATTERNS = compile(CRON_ERRORS)
const FIELD_PATTERNS = compile(FIELD_ERRORS)
const PREVIEW_PATTERNS = compile(PREVIEW_TEXTS)

/** Translates a text of a cron preview, or returns undefined. @param {string} english */
export const previewText = (english) => translate(PREVIEW_PATTERNS, english)

/** Translates the error about a job's field, or returns undefined. @param {string} field @param {string} english */
export const fieldError = (field, english) => translate(/\bcron\./.test(field) ? CRON_PATTERNS : FIELD_PATTERNS, english)

/** @param {ReturnType<typeof compile>} patterns @param {string} english @returns {string | undefined} */
function translate(patterns, english) {
  for (const { pattern, chinese } of patterns) {
    const match = pattern.exec(english)
    if (!match) continue
    const { problem = '', field = '', range = '', ...values } = match.groups ?? {}
    Object.assign(values, { problem: problem && (translate(patterns, problem) ?? problem), field: CRON_FIELDS[field], range: CRON_RANGES[range] ?? range })
    return chinese.replace(PLACEHOLDER, (_, name) => values[name])
  }
  return undefined
}
