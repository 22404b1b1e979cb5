# What a watch shows of pods on upstream's kubelet 1.34.3, in the words of `summary` in simulated_node.py, and the reasons
# of their events. test_pod_lifecycles.py has the pods. Those that keep restarting are cut off.
# Lines marked 1.36 follow from the source of that release, which reports the sandbox as soon as it is ready.
plain:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  events: Pulled Created Started
init:
  states:
  - Pending i:PodInitializing c:PodInitializing
  - Pending Sandbox i:PodInitializing c:PodInitializing  # 1.36
  - Pending IP Sandbox i:started c:PodInitializing  # recorded in init-fails
  - Pending IP Sandbox Initialized i:Completed(0) c:PodInitializing
  - Running IP Sandbox Initialized Ready i:Completed(0) c:ready
  events: Pulled Created Started Pulled Created Started
sidecar:
  states:
  - Pending s:PodInitializing c:PodInitializing
  - Pending Sandbox s:PodInitializing c:PodInitializing  # 1.36
  - Pending IP Sandbox Initialized s:ready c:PodInitializing
  - Running IP Sandbox Initialized Ready s:ready c:ready
  - Running IP Sandbox Initialized s:ready c:Completed(0)
  # Not repeated here: Running IP Initialized PodCompleted s:Error(143) c:Completed(0)
  - Succeeded IP Initialized PodCompleted s:Error(143) c:Completed(0)
  events: Pulled Created Started Pulled Created Started Killing
readiness:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized c:started
  - Running IP Sandbox Initialized Ready c:ready
  events: Pulled Created Started
startup:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized c:running
  - Running IP Sandbox Initialized c:started
  - Running IP Sandbox Initialized Ready c:ready
  events: Pulled Created Started
completing:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - Running IP Sandbox Initialized PodCompleted c:Completed(0)
  - Succeeded IP Initialized PodCompleted c:Completed(0)
  events: Pulled Created Started
failing:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - Running IP Sandbox Initialized PodFailed c:Error(1)
  - Failed IP Initialized PodFailed c:Error(1)
  events: Pulled Created Started
fails-at-once:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Pending IP Sandbox Initialized PodFailed c:Error(1)
  - Failed IP Initialized PodFailed c:Error(1)
  events: Pulled Created Started
init-fails:
  states:
  - Pending i:PodInitializing c:PodInitializing
  - Pending Sandbox i:PodInitializing c:PodInitializing  # 1.36
  - Pending IP Sandbox i:started c:PodInitializing
  - Pending IP Sandbox PodFailed i:Error(1) c:PodInitializing
  - Failed IP PodFailed i:Error(1) c:PodInitializing
  events: Pulled Created Started
crash-loop:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - Running IP Sandbox Initialized c:Error(1)
  - Running IP Sandbox Initialized Ready c:ready,restarts=1,last=1
  - Running IP Sandbox Initialized c:Error(1),restarts=1,last=1
  - Running IP Sandbox Initialized c:CrashLoopBackOff,restarts=1,last=1
  - Running IP Sandbox Initialized Ready c:ready,restarts=2,last=1
  events: Pulled Created Started Pulled Created Started BackOff Pulled Created Started
post-start:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized c:PostStartHookError,last=143
  - Running IP Sandbox Initialized c:PostStartHookError,restarts=1,last=143
  - Running IP Sandbox Initialized c:CrashLoopBackOff,restarts=1,last=143
  - Running IP Sandbox Initialized c:PostStartHookError,restarts=2,last=143
  events: Pulled Created Started FailedPostStartHook Killing Pulled Created Started FailedPostStartHook Killing BackOff Pulled Created Started FailedPostStartHook Killing
post-start-never:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Pending IP Sandbox Initialized PodFailed c:Error(143)
  - Failed IP Initialized PodFailed c:Error(143)
  events: Pulled Created Started FailedPostStartHook Killing
deleted:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - grace=4 Running IP Sandbox Initialized Ready c:ready
  - grace=4 observed=2 Running IP Sandbox Initialized Ready c:ready
  - grace=4 observed=2 Failed IP Initialized PodFailed c:Error(143)
  - DELETED grace=4 observed=2 Failed IP Initialized PodFailed c:Error(143)
  events: Pulled Created Started Killing
finalizer:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - grace=4 Running IP Sandbox Initialized Ready c:ready
  - grace=4 observed=2 Running IP Sandbox Initialized Ready c:ready
  - grace=4 observed=2 Failed IP Initialized PodFailed c:Error(143)
  - grace=0 observed=2 Failed IP Initialized PodFailed c:Error(143)
  - DELETED grace=0 observed=2 Failed IP Initialized PodFailed c:Error(143)
  events: Pulled Created Started Killing
deadline:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Running IP Sandbox Initialized Ready c:ready
  - Running IP Sandbox Initialized PodFailed c:ready
  - Failed DeadlineExceeded IP Initialized PodFailed c:Error(143)
  events: Pulled Created Started DeadlineExceeded Killing  # without repetitions of DeadlineExceeded
no-image:
  states:
  - Pending Initialized c:ContainerCreating
  - Pending Sandbox Initialized c:ContainerCreating  # 1.36
  - Pending IP Sandbox Initialized c:ErrImagePull
  - Pending IP Sandbox Initialized c:ImagePullBackOff
  - Pending IP Sandbox Initialized c:ErrImagePull
  events: Pulling Failed Failed BackOff Failed Pulling Failed Failed
