apiVersion: v2
name: stile
description: A server for distributed locks, with fair queues and fencing tokens
type: application
# A release sets both versions. appVersion is the tag of the image.
version: 1.0.0
appVersion: latest
# The image has no shell, so the preStop hook needs the action "sleep".
kubeVersion: ">=1.30.0-0"
home: https://github.com/stile-lock/stile
sources: [https://github.com/stile-lock/stile]
keywords: [distributed-lock, leader-election, raft]
