apiVersion: v2
name: shop
description: A web shop with two mistakes. Its templates are plain manifests, so you can also use them without Helm.
version: 1.0.0
